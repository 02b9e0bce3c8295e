package statusreport

import (
	"context"
	"encoding/json"
	"fmt"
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
	At    time.Time `json:"at"`
	// Messages is 0 if their number is unknown.
	Messages int64  `json:"messages"`
	Reason   string `json:"reason"`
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
	for i, n := range notices {
		var headers map[string]string
		_, _ = json.Unmarshal(n.Payload, &losses[i]), json.Unmarshal([]byte(n.Headers), &headers) // a damaged notice still shows
		losses[i] = Loss{n.ID, n.Topic, n.CreatedAt, losses[i].Messages, headers[frozen.ReasonHeader]}
	}
	return losses, err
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

// Text describes the loss. A command in its reason is for the producers, so it must not get the consumer's flags.
func (l Loss) Text() string {
	reason := shell.Mention(l.Reason)
	return fmt.Sprintf("messages of %q are missing, or may be, as of %s: %s", l.Topic, l.At.UTC().Format(time.RFC3339), reason)
}

// Finding describes the loss and how to acknowledge it.
func (l Loss) Finding() string {
	return fmt.Sprintf("%s; to acknowledge this, run %s", l.Text(), shell.Suggest("discard", "--id "+l.ID.String()))
}
