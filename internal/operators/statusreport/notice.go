package statusreport

import (
	"fmt"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// AfterMend begins the part of a reason that says why the receiver has not mended the loss. It gets a line of its own.
const AfterMend = "The receiver has filled in "

// Recovery holds the commands that may follow a loss. [Loss.Steps] has those that apply.
type Recovery struct{ CatchUp, Verify, Acknowledge shell.Command }

// Recovery returns the commands for the consumer at place.
func (l Loss) Recovery(place shell.Place) Recovery {
	flags, blanks, consumer := "--from PRODUCER", []string{"PRODUCER"}, place
	fill := func(flag, value, blank string) {
		if value == "" {
			value, blanks = blank, append(blanks, blank)
		}
		flags += " " + flag + " " + value
	}
	if l.Outgoing {
		consumer = shell.Place{}
		fill("--to", "", "CONSUMER")
	}
	var topic, since string
	if l.ProducersTopic != "" {
		topic = shell.Quote(l.ProducersTopic)
	}
	if !l.Since.IsZero() {
		since = l.Since.UTC().Format(time.RFC3339Nano) // a rounded time could be from before the consumer had joined
	}
	fill("--topic", topic, "TOPIC")
	fill("--since", since, "TIME")
	return Recovery{
		CatchUp:     consumer.Command("catch-up", flags, blanks...),
		Verify:      consumer.Command("verify", flags, blanks...),
		Acknowledge: place.After("discard --id " + l.ID.String()),
	}
}

// Steps returns what to do for the consumer at place, in order.
func (l Loss) Steps(place shell.Place) (steps []string) {
	const otherWays = "(docs/switch/backfill.md), or rebuild the consumer (docs/consume/rebuilding.md)"
	commands := l.Recovery(place)
	if l.Remedy != "" {
		steps = append(steps, "end the cause: "+shell.Mention(l.Remedy))
	}
	switch {
	case l.Purged:
		steps = append(steps, "the producer no longer has them, so backfill from its data "+otherWays)
	case l.PartlyPurged:
		steps = append(steps, l.catchUpStep(commands.CatchUp), "for those that the producer has purged, backfill from its data "+otherWays)
	default:
		steps = append(steps, l.catchUpStep(commands.CatchUp), "check the result: "+commands.Verify.String())
	}
	return append(steps, "then acknowledge the loss: "+commands.Acknowledge.String())
}

func (l Loss) catchUpStep(command shell.Command) string {
	step := "catch up with each producer"
	switch {
	case l.Outgoing:
		step = "let each consumer of the outgoing messages catch up with this outbox"
	case l.ProducersTopic == "":
		step += ", in each of its topics"
	}
	if l.MaybeEarlier {
		step += ", from an earlier time if older messages may be missing"
	}
	return step + ": " + command.String()
}

// headline says which messages are lost.
func (l Loss) headline() string {
	return fmt.Sprintf("messages of %q %s are missing, or may be", l.Topic, l.Span())
}

// Cause returns the reason without the remedy. A command in it is not for the consumer, so it must not get the consumer's flags.
func (l Loss) Cause() string {
	if l.Remedy == "" {
		return shell.Mention(l.Reason)
	}
	return shell.Mention(strings.Replace(l.Reason, ": "+l.Remedy, "", 1))
}

// Text describes the loss in one line.
func (l Loss) Text() string {
	if l.Reason == "" {
		return l.headline()
	}
	return l.headline() + ": " + l.Cause()
}

// Lines returns the notice for the consumer at place: what is lost, why, and a numbered line for each step.
func (l Loss) Lines(place shell.Place) []string {
	lines := []string{l.headline()}
	cause, unmended, tried := strings.Cut(l.Cause(), ". "+AfterMend)
	if cause != "" {
		lines = append(lines, "cause: "+cause)
	}
	if tried {
		lines = append(lines, strings.ToLower(AfterMend)+unmended)
	}
	for i, step := range l.Steps(place) {
		lines = append(lines, fmt.Sprintf("%d. %s", i+1, step))
	}
	return lines
}

// Finding has all of [Loss.Lines] in one line, for JSON and tables.
func (l Loss) Finding(place shell.Place) string {
	return l.Text() + "; " + strings.Join(l.Steps(place), "; ")
}

// Brief is like [Loss.Finding] with only the first step, for a list of outboxes.
func (l Loss) Brief(place shell.Place) string { return l.Text() + "; " + l.Steps(place)[0] }
