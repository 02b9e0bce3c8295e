package receive

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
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

// recordLoss stores a notice of a loss that [Receiver.dated] has returned, even if the backlog is full. It counts and logs
// the loss if that is new. It returns the notice's id.
func (r *Receiver) recordLoss(ctx context.Context, loss Loss) (uuid.UUID, error) {
	r.lossesBegun.Add(1)
	defer r.lossesEnded.Add(1)
	notice, store := r.noticeOf(loss), r.storeNotice
	if loss.Recurs {
		open, err := statusreport.ReadLosses(ctx, r.outbox)
		same := slices.IndexFunc(open, func(l statusreport.Loss) bool { return l.Topic == notice.Topic && l.Reason == notice.Reason })
		if err != nil {
			return uuid.Nil, r.wrap("look for losses", err)
		} else if same >= 0 {
			return open[same].ID, nil
		}
	}
	merged := r.State().Losses >= statusreport.MostLosses
	if merged { // a consumer that is overrun again and again must not fill its outbox
		store = r.shareNotice
	}
	lossID := notice.ID
	fresh, err := store(ctx, &notice)
	if err != nil {
		return uuid.Nil, r.wrap("record a loss", err)
	}
	r.change(func(s *outbox.ReceiverState) {
		if fresh {
			s.Losses = min(s.Losses+1, statusreport.MostLosses)
		}
		mayBeNew := fresh || merged // a shared notice does not show whether this loss is new
		if mayBeNew && !slices.Contains(r.lost, lossID) {
			r.lost = lastN(append(r.lost, lossID), rememberedLosses)
			s.Lost += max(loss.Messages, 0)
		}
	})
	if fresh {
		r.logLoss(ctx, &notice)
	}
	return notice.ID, nil
}

// logLoss logs a notice, with an attribute for each step.
func (r *Receiver) logLoss(ctx context.Context, notice *statusreport.Loss) {
	args := []any{"topic", notice.Topic, "span", notice.Span(), "reason", notice.Cause()}
	for i, step := range notice.Steps(shell.Place{Flags: shell.Selector(r.outbox.Tables())}) {
		args = append(args, fmt.Sprint("step", i+1), step)
	}
	r.log.ErrorContext(ctx, "messages are lost, or may be", args...)
}

// noticeOf returns the loss's own notice.
func (r *Receiver) noticeOf(loss Loss) statusreport.Loss {
	notice := statusreport.Loss{
		ID: loss.uuid(), Topic: fit(cmp.Or(loss.Topic, r.cfg.Name), maxName), At: time.Now(), Reason: fitValue(text.Clip(loss.Reason, 600)),
		Messages: loss.Messages, Since: loss.Since.UTC().Truncate(time.Millisecond), MaybeEarlier: loss.maybeEarlier, Outgoing: loss.outgoing,
		BeforeStart: loss.BeforeStart, Purged: loss.Purged, PartlyPurged: loss.partlyPurged, Remedy: fitValue(text.Clip(loss.Remedy, 300)),
	}
	if notice.Remedy != "" {
		notice.Reason += ": " + notice.Remedy
	}
	if loss.Messages > 0 {
		notice.Reason = fmt.Sprintf("%d lost: %s", loss.Messages, notice.Reason)
	}
	if loss.unmended != "" {
		notice.Reason += ". " + fitValue(text.Clip(loss.unmended, 600))
	}
	if loss.OneTopic && notice.Topic == loss.Topic {
		notice.ProducersTopic = r.producersTopic(loss.Topic)
	}
	return notice
}

// producersTopic returns a broker's topic without the prefix that its producer's relay adds, as far as the consumer knows that.
func (r *Receiver) producersTopic(topic string) string {
	for _, p := range r.cfg.Producers {
		if own, ok := strings.CutPrefix(topic, p.TopicPrefix); ok && slices.Contains(p.Topics, own) {
			return own
		}
	}
	return topic
}

// storeNotice stores a notice, and reports whether its id is new.
func (r *Receiver) storeNotice(ctx context.Context, notice *statusreport.Loss) (fresh bool, _ error) {
	payload, err := json.Marshal(notice.LossFacts)
	if len(payload) > r.cfg.MaxPayload { // the reason has the remedy too
		notice.Remedy = ""
		payload, err = json.Marshal(notice.LossFacts)
	}
	if err != nil {
		return false, err
	}
	stored, err := r.writeWithRetry(ctx, []message{{
		ID: notice.ID, Topic: notice.Topic, Type: frozen.LostType,
		Payload: payload, Headers: map[string]string{frozen.ReasonHeader: notice.Reason}, Delay: frozen.LossDelay,
	}}, position.Write{})
	return len(stored) > 0, err
}

// shareNotice is like storeNotice, but a topic's losses of one hour share an id. A loss gets the hour's next id if the open
// notices all begin too late for it.
func (r *Receiver) shareNotice(ctx context.Context, notice *statusreport.Loss) (fresh bool, _ error) {
	r.mu.Lock()
	repeated := slices.Contains(r.lost, notice.ID)
	r.mu.Unlock()
	notice.BeforeStart = false // the further losses may not be
	notice.Reason += "; further losses of this hour get no notice unless they begin earlier"
	for n, hour := 0, thisHour(); ; n++ {
		notice.ID = Loss{Topic: notice.Topic, ID: fmt.Sprint("more ", hour, " ", n)}.uuid()
		if fresh, err := r.storeNotice(ctx, notice); fresh || repeated || err != nil {
			return fresh, err
		}
		open, err := r.outbox.Parked(ctx, outbox.Filter{IDs: []uuid.UUID{notice.ID}}, 0, 1)
		if err != nil || len(open) > 0 && statusreport.LossOf(&open[0]).Covers(notice.LossFacts) {
			return false, err
		}
	}
}

// uuid returns the id of the loss's own notice.
func (l Loss) uuid() uuid.UUID { return deriveID(frozen.LostType+" "+l.Topic, l.ID) }

func thisHour() string { return time.Now().UTC().Format("2006-01-02T15") }

// countLosses counts the losses that no operator has acknowledged, whichever instance has noticed them.
// The caller reads ended from lossesEnded before it reads parked. If recordLoss has run since, the count is dropped:
// the new loss would be missing, or count twice.
func (r *Receiver) countLosses(ctx context.Context, parked outbox.Stats, ended int64) (err error) {
	var losses []statusreport.Loss
	if parked.Scheduled > 0 {
		losses, err = statusreport.ReadLosses(ctx, r.outbox)
	}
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
