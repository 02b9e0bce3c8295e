package rabbitmq

import (
	"regexp"
	"strconv"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// settings is what the server's refusals have shown of a queue. They do not show its policy.
type settings struct {
	transient, autoDelete bool
	args                  amqp.Table
	shown                 map[string]bool // has each setting that a refusal has named, and whether it showed the value
	unknown               string          // if set, why the queue may have other settings too
}

// These match the server's refusal to declare a queue that exists with another setting. The server cuts
// that text at 255 bytes, so the value may be missing.
var (
	differentName  = regexp.MustCompile(`^\w+ - inequivalent arg '([^']+)'`)
	differentValue = regexp.MustCompile(` but current is (?:none|'([^']*)'|the value '(.*)' of type '(\w+)')$`)
)

// adopt changes the setting that a refusal names, and reports whether another declaration may succeed.
func (s *settings) adopt(refusal string) bool {
	found := differentName.FindStringSubmatch(refusal)
	if found == nil {
		return false
	}
	name := found[1]
	if _, again := s.shown[name]; again {
		return false
	}
	value, shown := currentValue(refusal)
	s.shown[name] = shown
	switch _, sent := s.args[name]; {
	case name == "durable":
		s.transient = true
	case name == "auto_delete":
		s.autoDelete = true
	case value != nil:
		s.args[name] = value
	case !shown && name == amqp.QueueTypeArg: // a guess, which the next declaration tests
		s.args[name] = amqp.QueueTypeClassic
	case sent:
		delete(s.args, name)
	default:
		s.args[name] = struct{}{} // the queue has it, with an unknown value
		return false
	}
	return true
}

// currentValue returns the queue's value in a refusal. It is nil if the queue has none.
func currentValue(refusal string) (value any, shown bool) {
	found := differentValue.FindStringSubmatch(refusal)
	if found == nil || strings.HasSuffix(found[0], " none") {
		return nil, found != nil
	}
	text, kind := found[1]+found[2], found[3]
	number, notNumber := strconv.ParseInt(text, 10, 64)
	switch {
	case kind != "longstr" && notNumber == nil:
		return number, true
	case kind != "longstr" && (text == "true" || text == "false"):
		return text == "true", true
	}
	return text, true
}

// giveUp notes that the server will show no more, and forgets the arguments that are only guesses.
func (s *settings) giveUp(refusal string) {
	s.unknown = refusal
	for name := range queueArgs() {
		if !s.shown[name] {
			delete(s.args, name)
		}
	}
}

// kind returns the queue's type, or "" if that is unknown.
func (s *settings) kind() string {
	if kind, ok := s.args[amqp.QueueTypeArg].(string); ok || s.unknown != "" {
		return kind
	}
	return amqp.QueueTypeClassic
}

// isSingle reports whether the queue is known to have a single active consumer.
func (s *settings) isSingle() bool { return s.args[amqp.SingleActiveConsumerArg] == true }

// flaws returns the ways in which the queue is certain to drop or reorder messages when instances fail.
// Version is the server's.
func (s *settings) flaws(version string) (flaws []string) {
	add := func(flawed bool, why string) {
		if flawed {
			flaws = append(flaws, why)
		}
	}
	quorum := s.kind() == amqp.QueueTypeQuorum
	limit, limited := s.args[deliveryLimitArg].(int64)
	retry, retries := s.args["x-delayed-retry-type"].(string)
	add(s.transient, "it is not durable, so a restart of the server deletes it")
	add(s.autoDelete, "it is auto-delete, so it is deleted with its messages when the last instance disconnects")
	add(s.args[amqp.QueueTTLArg] != nil, "it has x-expires, so it is deleted with its messages when no instance is connected for that long")
	add(s.args["x-max-priority"] != nil, "it has x-max-priority, so messages can overtake each other")
	add(quorum && !s.isSingle(), "it lacks x-single-active-consumer=true, so several instances could share a key's messages")
	add(quorum && limited && limit >= 0 && limit < noLimit, "it has a low x-delivery-limit, so it drops messages after some restarts of the consumer")
	add(quorum && limit < 0 && strings.HasPrefix(version, "3."), "RabbitMQ 3 takes its negative x-delivery-limit as a limit, so it drops messages at a restart of the consumer")
	add(quorum && retries && retry != "disabled", "it has x-delayed-retry-type, so newer messages overtake returned ones")
	return flaws
}

// risks returns the ways in which the queue may drop messages, depending on its policy and load.
func (s *settings) risks() (risks []string) {
	add := func(risky bool, why string) {
		if risky {
			risks = append(risks, why)
		}
	}
	quorum := s.kind() == amqp.QueueTypeQuorum
	_, limited := s.args[deliveryLimitArg]
	overflow := s.args[amqp.QueueOverflowArg]
	rejects := overflow == amqp.QueueOverflowRejectPublish || overflow == amqp.QueueOverflowRejectPublishDLX && !quorum
	add(s.unknown != "", "the source cannot check its settings, so compare them with the documentation: "+s.unknown)
	add(quorum && !limited, "it has no x-delivery-limit, so it may drop messages after some restarts of the consumer: "+
		"unless a policy lifts the limit, set one with delivery-limit "+strconv.Itoa(noLimit))
	add(s.args[amqp.QueueMessageTTLArg] != nil, "it has x-message-ttl, so it drops messages that wait for that long")
	add(s.unknown == "" && !rejects && (s.args[amqp.QueueMaxLenArg] != nil || s.args[amqp.QueueMaxLenBytesArg] != nil),
		"it has a length limit, so it drops its oldest messages when it is full, unless a policy sets overflow to reject-publish")
	return risks
}
