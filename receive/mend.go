package receive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/handling/hold"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// mendPatience is how long a receiver waits for a producer's log. The broker's retention keeps running meanwhile.
const mendPatience = 5 * time.Minute

// lose mends a loss if the consumer names its producers, and records what it cannot mend. It returns the id of the
// notice, or zero if none is needed.
func (r *Receiver) lose(ctx context.Context, loss Loss) (uuid.UUID, error) {
	told := loss.Since
	loss, certain := r.dated(loss)
	if len(r.cfg.Producers) == 0 || loss.Lasting {
		return r.recordLoss(ctx, loss)
	}
	id := loss.uuid()
	noticed, err := r.inInbox(ctx, []uuid.UUID{id})
	if err != nil {
		return uuid.Nil, r.wrap("read the inbox", err)
	}
	r.mu.Lock()
	mended, known := r.mends[id]
	r.mu.Unlock()
	if mended {
		return uuid.Nil, nil
	}
	if known || noticed[id] { // a source may report a loss again and again
		return r.recordLoss(ctx, loss)
	}

	r.log.WarnContext(ctx, "messages are lost, and the receiver reads them from its producers", "topic", loss.Topic, "since", loss.Since, "reason", loss.Reason)
	since := loss.Since
	if told.Before(r.State().JoinedAt) { // the margin may have messages that were never meant for this consumer
		since = latest(since, told)
	}
	m := r.mend(ctx, since)
	doubts := m.doubts
	if len(doubts) == 0 && since.After(loss.Since) {
		doubts = r.lacksSince(ctx, loss.Since)
	}
	if ctx.Err() != nil {
		return uuid.Nil, ctx.Err()
	}
	doubts = append(doubts, r.uncovered(loss, certain)...)
	r.noteMend(id, len(doubts) == 0)
	if len(doubts) == 0 {
		r.log.InfoContext(ctx, "receiver has mended the loss", "topic", loss.Topic, "filled", m.filled)
		return uuid.Nil, nil
	}
	loss.unmended = fmt.Sprintf(statusreport.AfterMend+"%d from its producers, but cannot mend the loss: %s", m.filled, strings.Join(doubts, "; "))
	loss.Purged = m.purges == len(doubts) // a catch-up would find nothing more
	loss.partlyPurged = m.purges > 0 && !loss.Purged
	return r.recordLoss(ctx, loss)
}

// dated gives a loss its beginning, and reports whether nothing before that can be lost.
func (r *Receiver) dated(loss Loss) (_ Loss, certain bool) {
	s := r.State()
	switch {
	case !loss.Since.IsZero():
		loss.Since = withMargin(loss.Since, s.JoinedAt)
	case !s.CaughtUp.IsZero():
		loss.Since = withMargin(s.CaughtUp, s.JoinedAt)
	case s.Start.IsZero():
		loss.Since, loss.maybeEarlier = earliest(s.Since, time.Now()), true
		return loss, false
	}
	loss.Since = latest(loss.Since, s.Start)
	return loss, true
}

// withMargin moves the beginning of a span back, to allow for different clocks. That must not add what came before the consumer had joined.
func withMargin(since, joined time.Time) time.Time {
	if since.Before(joined) {
		return since.Add(-skew)
	}
	return latest(since.Add(-skew), joined)
}

// uncovered says why the producers' logs may not have all of a loss.
func (r *Receiver) uncovered(loss Loss, certain bool) (doubts []string) {
	if !certain {
		doubts = append(doubts, "messages from before the consumer's first run may be lost too")
	} else if loss.maybeEarlier {
		doubts = append(doubts, "older messages may be lost too")
	}
	if loss.MayLast {
		doubts = append(doubts, "newer messages may still get lost")
	}
	topic := r.State().Unnamed
	if loss.OneTopic {
		topic = loss.Topic
	}
	if topic != "" && !r.isNamed(topic) {
		doubts = append(doubts, fmt.Sprintf("none of its producers names the topic %q", topic))
	}
	return doubts
}

func (r *Receiver) isNamed(topic string) bool {
	return slices.ContainsFunc(r.cfg.Producers, func(p Producer) bool { return p.sends(topic) })
}

// noteUnnamed remembers a topic that the consumer gets from elsewhere than its producers. A loss may include that one.
func (r *Receiver) noteUnnamed(ctx context.Context, messages []outbox.Message) {
	if len(r.cfg.Producers) == 0 {
		return
	}
	at := slices.IndexFunc(messages, func(m outbox.Message) bool { return m.Type != frozen.UndecodableType && !r.isNamed(m.Topic) })
	if at < 0 {
		return
	}
	r.change(func(s *outbox.ReceiverState) {
		if s.Unnamed == "" {
			s.Unnamed = messages[at].Topic
			r.log.WarnContext(ctx, "none of the consumer's producers names this topic, so it cannot mend every loss", "topic", s.Unnamed)
		}
	})
}

// noteMend remembers whether a loss was mended.
func (r *Receiver) noteMend(id uuid.UUID, mended bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.mends) >= rememberedLosses {
		clear(r.mends) // it only saves work
	}
	r.mends[id] = mended
}

// A mending is the result of a mend.
type mending struct {
	filled int      // the messages that it has stored
	doubts []string // why some may still be missing
	purges int      // how many of the doubts say that a producer has purged a part of the span
}

// mend holds the receivers, and catches up with each producer.
func (r *Receiver) mend(ctx context.Context, since time.Time) (m mending) {
	h, err := hold.Take(ctx, r.outbox, r.gate)
	if err != nil {
		return mending{doubts: []string{r.wrap("hold the receivers", err).Error()}}
	}
	defer h.Release(ctx)
	deadline := time.Now().Add(mendPatience)
	if last := r.gaveUp.Load(); last != nil && time.Since(*last) < skew { // the losses of many partitions share one wait
		deadline = time.Now()
	}
	for i := range r.cfg.Producers {
		from := &r.cfg.Producers[i]
		for try := 1; ; try++ {
			c := newComparison(r, from, CatchUpOptions{Since: since, BeforeFirstRun: true}) // the source has dated the loss
			err := c.run(ctx, h)
			result := c.result
			m.filled += result.Filled
			mayPass := result.Unsettled > 0 || err != nil && !from.refuses(err)
			if mayPass && time.Now().Before(deadline) && backoff.Sleep(ctx, backoff.Shared.Delay(try, time.Second, maxBackoff)) {
				r.noteMending(ctx, try, err)
				continue
			}
			if mayPass && ctx.Err() == nil {
				r.gaveUp.Store(new(time.Now()))
			}
			m.doubts = append(m.doubts, mendDoubts(result, err)...)
			if err == nil && !result.KeptSince.IsZero() {
				m.purges++
			}
			break
		}
	}
	return m
}

// lacksSince returns a doubt if the consumer lacks messages in a margin that a mend has left out. It stores none.
func (r *Receiver) lacksSince(ctx context.Context, since time.Time) []string {
	lacks := 0
	for i := range r.cfg.Producers {
		c := newComparison(r, &r.cfg.Producers[i], CatchUpOptions{Since: since, BeforeFirstRun: true})
		if err := c.run(ctx, nil); err != nil {
			return []string{err.Error()}
		}
		lacks += c.result.Filled + c.result.Left
	}
	if lacks == 0 {
		return nil
	}
	return []string{fmt.Sprintf("messages from before the consumer's first run, which are lost only if they were meant for it: %d", lacks)}
}

// noteMending logs once why a mend waits.
func (r *Receiver) noteMending(ctx context.Context, try int, err error) {
	if try > 1 {
		return
	}
	if err == nil {
		err = errors.New("a relay has stopped before it settled its messages")
	}
	r.log.WarnContext(ctx, "receiver waits for a producer's log", "for", mendPatience, "error", err)
}

func mendDoubts(result CatchUpResult, err error) []string {
	if err != nil {
		return []string{err.Error()}
	}
	doubts := result.Doubts()
	if result.LeftKeys > 0 {
		doubts = append(doubts, fmt.Sprintf("keys that have newer messages already: %d", result.LeftKeys))
	}
	return doubts
}

// refuses reports whether only an operator can end an error of a catch-up.
func (p *Producer) refuses(err error) bool {
	return errors.Is(err, outbox.ErrNotReady) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, hold.ErrLost) || engine.Of(p.Outbox).SQL().Denied(err)
}
