package statusreport

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/handling/lookout"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// A Loss is a receiver's notice about lost messages. It stays until an operator discards it.
type Loss struct {
	ID    uuid.UUID `json:"id"`
	Topic string    `json:"topic"`
	// At is when the receiver has noticed the loss.
	At time.Time `json:"at"`
	LossFacts
	Reason string `json:"reason"`
}

// LossFacts are the payload of a notice. Up to 0.8.0, that had only Messages.
type LossFacts struct {
	// Messages is 0 if their number is unknown.
	Messages int64 `json:"messages"`
	// Since is when the loss begins, with a margin for clocks. It is zero if that is unknown.
	Since time.Time `json:"since,omitzero"`
	// MaybeEarlier says that Since is only as far back as the receiver can see.
	MaybeEarlier bool `json:"maybe_earlier,omitempty"`
	// ProducersTopic is the one topic to catch up with. It is empty if there may be several.
	ProducersTopic string `json:"producers_topic,omitempty"`
	// Outgoing says that other consumers lack the messages, and that this outbox has them.
	Outgoing bool `json:"outgoing,omitempty"`
	// BeforeStart reports whether the messages are older than the place where the consumer has begun.
	BeforeStart bool `json:"before_start,omitempty"`
}

// Covers reports whether the recovery from f's loss is one from the other loss too.
func (f LossFacts) Covers(other LossFacts) bool {
	inSpan := !f.Since.IsZero() && !f.Since.After(other.Since) && (f.MaybeEarlier || !other.MaybeEarlier)
	return inSpan && f.ProducersTopic == other.ProducersTopic && f.Outgoing == other.Outgoing
}

// MostLosses is the most losses that are listed.
const MostLosses = 20

// ReadLosses returns the oldest losses of a consumer's outbox. It reads nothing if the counts show no scheduled message.
func ReadLosses(ctx context.Context, o *outbox.Outbox, counts outbox.Stats) ([]Loss, error) {
	if counts.Scheduled == 0 {
		return nil, nil
	}
	notices, err := lookout.Losses(ctx, o, o.DB(), MostLosses)
	losses := make([]Loss, len(notices))
	for i := range notices {
		losses[i] = LossOf(&notices[i])
	}
	return losses, err
}

// LossOf reads a notice. A damaged one still shows.
func LossOf(notice *outbox.Parked) Loss {
	l := Loss{ID: notice.ID, Topic: notice.Topic, At: notice.CreatedAt}
	var headers map[string]string
	_, _ = json.Unmarshal(notice.Payload, &l.LossFacts), json.Unmarshal([]byte(notice.Headers), &headers)
	l.Reason = headers[frozen.ReasonHeader]
	if l.Since.IsZero() {
		l.dropReplay()
	}
	return l
}

// LossReason returns the reason in a notice's headers.
func LossReason(headers map[string]string) string {
	l := Loss{Reason: headers[frozen.ReasonHeader]}
	l.dropReplay()
	return l.Reason
}

// oldAdvice matches the end of a reason as releases up to 0.8.0 stored it. A replay sets keys back, and reaches every consumer.
var oldAdvice = regexp.MustCompile(`(?:^|[.;] )[^.;]*?outbox replay(?: --since (\d[\d:T-]+Z))?.*`)

// dropReplay takes the advice to replay out of an old notice, and keeps its time.
func (l *Loss) dropReplay() {
	found := oldAdvice.FindStringSubmatch(l.Reason)
	if found == nil {
		return
	}
	l.Reason = strings.TrimSuffix(l.Reason, found[0])
	l.Since, _ = time.Parse(time.RFC3339, found[1]) // it stays zero if the advice has none
	l.MaybeEarlier = strings.Contains(found[0], "no earlier commit")
}

// Notices says how many of the scheduled messages are notices of losses. It is empty if none is.
func (c Consumer) Notices() string {
	switch n := len(c.Losses); n {
	case 0:
		return ""
	case 1:
		return "includes 1 notice of a loss"
	case MostLosses:
		return fmt.Sprintf("includes %d or more notices of losses", n)
	default:
		return fmt.Sprintf("includes %d notices of losses", n)
	}
}

// Span says when the lost messages were published.
func (l Loss) Span() string {
	until := " to " + l.At.UTC().Format(time.RFC3339)
	if l.Since.IsZero() {
		return "from an unknown time" + until
	}
	from := "from " + l.Since.UTC().Format(time.RFC3339)
	if l.MaybeEarlier {
		from += " or earlier"
	}
	return from + until
}

// Recovery holds the steps after a loss, in their order.
type Recovery struct{ CatchUp, Verify, Acknowledge shell.Command }

// Recovery returns the steps for the consumer at place.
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

// Advice says how the consumer at place recovers.
func (l Loss) Advice(place shell.Place) string {
	steps := l.Recovery(place)
	earlier := ""
	if l.MaybeEarlier {
		earlier = " Give an earlier time if older messages may be missing."
	}
	return fmt.Sprintf("To get those that the producers still keep, run %s for each producer, with its own names for the topics.%s Check the result with %s. Only then acknowledge the loss with %s",
		steps.CatchUp, earlier, steps.Verify, steps.Acknowledge)
}

// Text describes the loss. A command in its reason is not for the consumer, so it must not get the consumer's flags.
func (l Loss) Text() string {
	text := fmt.Sprintf("messages of %q %s are missing, or may be", l.Topic, l.Span())
	if l.Reason == "" {
		return text
	}
	return text + ": " + shell.Mention(l.Reason)
}

// Brief is like [Loss.Finding] with only the first step, for a list of outboxes.
func (l Loss) Brief(place shell.Place) string {
	return fmt.Sprintf("%s. Begin with %s", l.Text(), l.Recovery(place).CatchUp)
}

// Finding describes the loss, and how the consumer at place recovers.
func (l Loss) Finding(place shell.Place) string { return l.Text() + ". " + l.Advice(place) }
