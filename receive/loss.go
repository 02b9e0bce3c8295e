package receive

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/text"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// rememberedLosses is how many losses a receiver remembers, to count each once even if it has no notice of its own.
const rememberedLosses = 1000

// recordLoss stores a notice of the loss, even if the backlog is full. It counts and logs the loss if that is new.
// It returns the notice's id.
func (r *Receiver) recordLoss(ctx context.Context, loss Loss) (uuid.UUID, error) {
	r.lossesBegun.Add(1)
	defer r.lossesEnded.Add(1)
	reason := fitValue(text.Clip(loss.Reason, 600))
	if loss.Messages > 0 {
		reason = fmt.Sprintf("%d lost: %s", loss.Messages, reason)
	}
	if loss.unmended != "" {
		reason += ". " + fitValue(text.Clip(loss.unmended, 600))
	}
	lossID := loss.uuid()
	noticeID := lossID
	merged := r.State().Losses >= statusreport.MostLosses
	if merged { // a consumer that is overrun again and again must not fill its outbox
		noticeID = Loss{Topic: loss.Topic, ID: "more " + thisHour()}.uuid()
		reason += "; further losses of this hour get no notice"
	}
	payload, _ := json.Marshal(map[string]int64{"messages": loss.Messages}) //nolint:errchkjson // numbers always encode
	notice := outbox.Message{
		ID: noticeID, Topic: fit(cmp.Or(loss.Topic, r.cfg.Name), maxName), Type: frozen.LostType,
		Payload: payload, Headers: map[string]string{frozen.ReasonHeader: reason}, Delay: frozen.LossDelay,
	}
	fresh, err := r.writeWithRetry(ctx, []message{{Message: notice}}, position.Write{})
	if err != nil {
		return uuid.Nil, r.wrap("record a loss", err)
	}
	r.change(func(s *outbox.ReceiverState) {
		s.Losses = min(s.Losses+len(fresh), statusreport.MostLosses)
		mayBeNew := len(fresh) > 0 || merged // a shared notice does not show whether this loss is new
		if mayBeNew && !slices.Contains(r.lost, lossID) {
			r.lost = lastN(append(r.lost, lossID), rememberedLosses)
			s.Lost += max(loss.Messages, 0)
		}
	})
	if len(fresh) == 0 {
		return notice.ID, nil
	}
	r.log.ErrorContext(ctx, "messages are lost, or may be", "topic", notice.Topic, "reason", reason,
		"acknowledge", shell.Suggest("discard", "--id "+notice.ID.String()+shell.Selector(r.outbox.Tables())))
	return notice.ID, nil
}

// uuid returns the id of the loss's own notice.
func (l Loss) uuid() uuid.UUID { return deriveID(frozen.LostType+" "+l.Topic, l.ID) }

func thisHour() string { return time.Now().UTC().Format("2006-01-02T15") }

// countLosses counts the losses that no operator has acknowledged, whichever instance has noticed them.
// The caller reads ended from lossesEnded before it reads parked. If recordLoss has run since, the count is dropped:
// the new loss would be missing, or count twice.
func (r *Receiver) countLosses(ctx context.Context, parked outbox.Stats, ended int64) error {
	losses, err := statusreport.ReadLosses(ctx, r.outbox, parked)
	if err != nil {
		return r.wrap("look for losses", err)
	}
	r.change(func(s *outbox.ReceiverState) {
		if r.lossesBegun.Load() == ended {
			s.Losses = len(losses)
		}
	})
	return nil
}
