package redis

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/receive"
)

const (
	batchBytes = 4 << 20
	// maxStep is the most entries in one answer. Redis cannot limit an answer's bytes.
	maxStep = 32
	// patience is how long another instance may hold an entry before this one stores it too.
	patience = time.Second
)

// reader stores one stream's entries without gaps. It always stores the start of the group's pending list,
// so every earlier entry is acknowledged, and therefore stored.
type reader struct {
	*group
	sink receive.Sink
	step int // how many entries to ask for at once
}

// run reads until something fails. Commands use link, which also ends when another stream fails. Store
// uses ctx, because that is no reason to roll back.
func (r *reader) run(ctx, link context.Context) error {
	for behind := true; link.Err() == nil; {
		var held []record
		var err error
		if behind {
			err = r.checkTrimmed(link)
		}
		began := time.Now()
		if err == nil {
			held, err = r.gather(link)
		}
		if err == nil {
			err = r.settle(ctx, link, held)
		}
		behind = len(held) > 0 || time.Since(began) > 2*blockFor || err != nil // an idle reader need not check
		if code(err) == "NOGROUP" || code(err) == "UNBLOCKED" {                // the stream or the group was deleted
			err = r.ensure(link)
		}
		if err != nil {
			return err
		}
	}
	return link.Err()
}

// gather waits a while for a new entry, and returns it with those that follow.
func (r *reader) gather(ctx context.Context) (held []record, err error) {
	for size := 0; len(held) < receive.Batch && size < batchBytes; {
		count := min(r.step, receive.Batch-len(held))
		got, err := r.read(ctx, count, len(held) == 0)
		if err != nil {
			return nil, err
		}
		if held, size = append(held, got...), size+r.measure(got); len(got) < count {
			break
		}
	}
	return held, nil
}

// measure returns the size of an answer, and adapts the step to it.
func (r *reader) measure(got []record) (size int) {
	for i := range got {
		size += got[i].size
	}
	if size > 0 {
		r.step = max(1, min(2*r.step, maxStep, batchBytes/(size/len(got)+1)))
	}
	return size
}

// settle stores the pending entries up to the last held one. If none is held, it stores those that were abandoned.
//
// It drops a held entry that is not pending. Either another instance has stored that, or a new master will deliver it again.
func (r *reader) settle(ctx, link context.Context, held []record) error {
	last, byID := "+", make(map[string]*record, len(held))
	for i := range held {
		last, byID[held[i].id] = held[i].id, &held[i]
	}
	for began, tries := time.Now(), 1; ; tries++ {
		pending, err := r.pending(link, last, receive.Batch)
		if err != nil || len(pending) == 0 {
			return err
		}
		impatient := len(held) > 0 && time.Since(began) >= patience // even if something resets the idle times
		ids := due(pending, byID, impatient)
		if len(ids) == 0 {
			if len(held) == 0 || !backoff.Sleep(link, min(time.Duration(tries)*time.Millisecond, patience/20)) {
				return nil
			}
			continue
		}
		if ids, err = r.store(ctx, link, ids, byID); err != nil || ids[len(ids)-1] == last {
			return err
		}
	}
}

// due returns the ids at the start of the pending list that are all held, or else all abandoned.
func due(pending []redis.XPendingExt, held map[string]*record, impatient bool) (ids []string) {
	mine := held[pending[0].ID] != nil
	for _, p := range pending {
		if (held[p.ID] != nil) != mine || !mine && !impatient && p.Idle < patience {
			break
		}
		ids = append(ids, p.ID)
	}
	return ids
}

// store stores and acknowledges as many of the entries as fit in a batch, and returns their ids.
func (r *reader) store(ctx, link context.Context, ids []string, held map[string]*record) ([]string, error) {
	deliveries, n := make([]receive.Delivery, 0, len(ids)), 0
	for ; n < len(ids) && held[ids[n]] != nil; n++ {
		deliveries = append(deliveries, held[ids[n]].delivery(r.stream))
	}
	for size := 0; n < len(ids) && size < batchBytes; {
		next := min(n+r.step, len(ids))
		got, err := r.fetch(link, ids[n:next])
		if err != nil {
			return nil, err
		}
		for i := range got {
			deliveries = append(deliveries, got[i].delivery(r.stream))
		}
		n, size = next, size+r.measure(got)
	}
	if gone := n - len(deliveries); gone > 0 {
		if err := r.lose(ctx, "pending "+ids[0], int64(gone), "after an instance had read them, and before it acknowledged them"); err != nil {
			return nil, err
		}
	}
	if len(deliveries) > 0 {
		if err := r.sink.Store(ctx, deliveries); err != nil {
			return nil, err
		}
	}
	return ids[:n], r.ack(context.WithoutCancel(link), ids[:n])
}
