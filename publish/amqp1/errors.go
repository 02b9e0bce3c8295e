package amqp1

import (
	"errors"
	"fmt"
	"strings"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

var (
	errNoCredit   = errors.New("the broker gives no credit")
	errReleased   = errors.New("the broker released the message")
	errModified   = errors.New("the broker returned the message as modified")
	errRejected   = errors.New("the broker rejected the message")
	errNoResult   = errors.New("the broker settled the message without an outcome")
	errNoExchange = errors.New("send a token to " + cbs)
)

// These are the conditions of Service Bus that mean backpressure.
const (
	condBusy      amqp.ErrCond = "com.microsoft:server-busy"
	condTimeout   amqp.ErrCond = "com.microsoft:timeout"
	condCancelled amqp.ErrCond = "com.microsoft:operation-cancelled"
	condDisabled  amqp.ErrCond = "com.microsoft:entity-disabled"
)

// refusal returns nil for the outcome accepted, and an error for any other.
func refusal(state amqp.DeliveryState) error {
	switch state := state.(type) {
	case *amqp.StateAccepted:
		return nil
	case *amqp.StateReleased:
		return errReleased
	case *amqp.StateModified:
		return errModified
	case *amqp.StateRejected:
		if state.Error == nil {
			return errRejected
		}
		return fmt.Errorf("%w: %w", errRejected, state.Error)
	}
	return errNoResult
}

// condition returns the condition in err, or "".
func condition(err error) amqp.ErrCond {
	if e, ok := errors.AsType[*amqp.Error](err); ok {
		return e.Condition
	}
	return ""
}

// isDetached reports whether err says that a link, its session or its connection has ended.
func isDetached(err error) bool {
	_, link := errors.AsType[*amqp.LinkError](err)
	_, session := errors.AsType[*amqp.SessionError](err)
	_, conn := errors.AsType[*amqp.ConnError](err)
	return link || session || conn
}

// isBroken reports whether only a new link can help after err.
func isBroken(err error) bool {
	return err != nil && (isDetached(err) || condition(err) == amqp.ErrCondUnauthorizedAccess)
}

// blamesConnection reports whether a new connection may help after err. It may, unless
// the broker names a fault of the message or its address, or is busy.
func blamesConnection(err error) bool {
	switch condition(err) {
	case "":
		return errors.Is(err, errNoResult) || errors.Is(err, errNoExchange)
	case amqp.ErrCondNotFound, amqp.ErrCondResourceDeleted, amqp.ErrCondInvalidField, amqp.ErrCondMessageSizeExceeded,
		amqp.ErrCondResourceLimitExceeded, condDisabled, condBusy:
		return false
	default:
		return true
	}
}

// describe returns err's text, with a broker's error in plain form.
func describe(err error) string {
	if e, ok := errors.AsType[*amqp.Error](err); ok {
		return strings.Replace(err.Error(), e.Error(), fmt.Sprintf("%s (%s)", e.Description, e.Condition), 1)
	}
	return err.Error()
}

// A failure is the error of one message.
type failure struct {
	topic, address string
	cause          error
}

func (f *failure) Error() string {
	return fmt.Sprintf("%s: topic %q: address %q: %s", name, f.topic, f.address, describe(f.cause))
}

func (f *failure) Unwrap() error { return f.cause }

// explain classifies a message's error and adds its remedy.
func (c *call) explain(l *link, i int, err error) error {
	p, m := c.p, &c.Messages[i]
	switch {
	case err == nil:
		p.missing.Found(l.address)
		return nil
	case errors.Is(err, passthrough.ErrRecalled):
		return err
	case p.life.Err() != nil:
		return waves.Closed(name)
	}
	failed := &failure{m.Topic, l.address, err}
	advise := func(remedy string) error { return fmt.Errorf("%w: %s", failed, remedy) }
	_, lost := errors.AsType[*amqp.ConnError](err)
	cond := condition(err)
	rejected := errors.Is(err, errRejected)
	switch {
	case lost: // whatever its condition, it is not about this address
		return relay.Unavailable(failed)
	case errors.Is(err, errReleased):
		err := advise("it reached no queue: bind one, then requeue any dead messages")
		// An exchange may route the address's other messages, and each success restarts the address's grace period.
		if own := p.released.Missing(event.DuplicateID(m), err); relay.IsPermanent(own) {
			return own
		}
		return p.missing.Missing(l.address, err)
	case cond == amqp.ErrCondNotFound, cond == amqp.ErrCondResourceDeleted, says(err, artemisNoAddress), says(err, artemisMayNotCreate):
		return p.missing.Missing(l.address, advise("create the queue or topic, then requeue any dead messages"))
	case cond == amqp.ErrCondMessageSizeExceeded && isDetached(err): // another message may be the large one
		return advise(tooLarge)
	case cond == amqp.ErrCondMessageSizeExceeded, says(err, artemisLargeHeaders):
		return relay.Permanent(advise(tooLarge))
	case cond == amqp.ErrCondInvalidField && !rejected:
		return p.missing.Missing(l.address, advise("correct the prefix or the address, then requeue any dead messages"))
	case cond == amqp.ErrCondUnauthorizedAccess:
		return relay.Backpressure(advise("grant the right to send, or renew the credential"))
	case cond == condDisabled:
		return relay.Backpressure(advise("enable the queue or topic"))
	case cond == amqp.ErrCondResourceLimitExceeded, rejected && cond == "", errors.Is(err, errModified), errors.Is(err, errNoCredit):
		return relay.Backpressure(advise("the queue or the broker may be full: consume its messages, or raise its limit"))
	case cond == condBusy:
		return passthrough.OverQuota(relay.Unavailable(failed))
	case cond == condTimeout, cond == condCancelled, cond == amqp.ErrCondInternalError,
		cond == amqp.ErrCondConnectionForced, cond == amqp.ErrCondDetachForced, cond == amqp.ErrCondTransferLimitExceeded:
		return relay.Unavailable(failed)
	case rejected, errors.Is(err, errNoResult), cond == amqp.ErrCondNotAllowed:
		return failed
	}
	return relay.Unavailable(failed)
}

const tooLarge = "raise the broker's limit on a message's size, or store the payload elsewhere"

// Artemis gives some refusals no condition of their own. These texts are in their descriptions.
const (
	artemisNoAddress    = "AMQ119002"
	artemisMayNotCreate = "permission='CREATE_"
	artemisLargeHeaders = "AMQ149005"
)

// says reports whether the broker's description in err contains the text.
func says(err error, text string) bool {
	e, ok := errors.AsType[*amqp.Error](err)
	return ok && strings.Contains(e.Description, text)
}
