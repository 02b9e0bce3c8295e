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
	// Purged says that the producers no longer have the missing messages, so no catch-up helps. PartlyPurged says that of some.
	Purged       bool `json:"purged,omitempty"`
	PartlyPurged bool `json:"partly_purged,omitempty"`
	// Remedy ends the cause, and is the first step. The reason has it too, for readers that know only that.
	Remedy string `json:"remedy,omitempty"`
}

// Covers reports whether the recovery from f's loss is one from the other loss too.
func (f LossFacts) Covers(other LossFacts) bool {
	inSpan := !f.Since.IsZero() && !f.Since.After(other.Since) && (f.MaybeEarlier || !other.MaybeEarlier)
	sameSteps := f.Purged == other.Purged && f.PartlyPurged == other.PartlyPurged && f.Remedy == other.Remedy
	return inSpan && sameSteps && f.ProducersTopic == other.ProducersTopic && f.Outgoing == other.Outgoing
}

// MostLosses is the most losses that are listed.
const MostLosses = 20

// ReadLosses returns the oldest losses of a consumer's outbox. Each is a scheduled message.
func ReadLosses(ctx context.Context, o *outbox.Outbox) ([]Loss, error) {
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
	l.Purged = l.Purged || strings.Contains(l.Reason, oldPurge)
	return l
}

// LossReason returns the reason in a notice's headers.
func LossReason(headers map[string]string) string {
	l := Loss{Reason: headers[frozen.ReasonHeader]}
	l.dropReplay()
	return l.Reason
}

// oldPurge is in the reason of a notice that a subscriber has stored without [LossFacts.Purged].
const oldPurge = "no catch-up brings those back"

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
