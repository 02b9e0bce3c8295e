package redis

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/publish/internal/track"
	"github.com/outbox-suite/outbox/receive"
)

const (
	batchBytes = 4 << 20
	// maxStep is the most entries in one answer. Redis cannot limit an answer's bytes.
	maxStep = 32
	// patience is how long another instance may hold an entry before this one stores it too.
	patience = time.Second
)

// errInDoubt makes a reader align before it goes on.
var errInDoubt = errors.New("the position must be read again")

// reader stores one stream's entries without gaps. The group's pending list says whose turn it is, and
// the position says what is stored.
//
// Where a method has two contexts, commands use link, which also ends when another stream fails. Storing
// uses ctx, because that is no reason to roll back.
type reader struct {
	*group
	*consumer
	progress
	inDoubt atomic.Bool // the reader must align
	stale   atomic.Bool // a receiver without positions may share the group
	looked  string      // the position at the last look; only the watcher uses it
	step    int         // how many entries to ask for at once
	asked   time.Time   // when the reader last began to align
	stall   track.Stall[storing]
	waits   bool // the position is undecided
}

// progress is what a reader knows about one incarnation of its stream.
type progress struct {
	key    position.Key
	placed bool    // the reader has aligned at least once
	at     mark    // the position, as this instance has last seen it
	head   entryID // the oldest pending entry when the reader last aligned
	lead   entryID // the entries after the position and up to here must be read again
	leads  track.Leads
	held   []record // what this instance has taken from the group
}

// run reads until something fails.
func (r *reader) run(ctx, link context.Context) error {
	for link.Err() == nil {
		var err error
		inDoubt := r.inDoubt.Swap(false)
		switch {
		case inDoubt:
			err = r.align(link)
		case r.waits:
			backoff.Sleep(link, blockFor)
			err = errInDoubt
		case r.at.id.before(r.lead):
			err = r.readAgain(ctx, link)
		default:
			err = r.readOn(ctx, link)
		}
		if needsAligning(err) {
			r.inDoubt.Store(true)
		} else if err != nil {
			return err
		}
	}
	return link.Err()
}

func needsAligning(err error) bool {
	deleted := code(err) == "NOGROUP" || code(err) == "UNBLOCKED"
	return deleted || errors.Is(err, errInDoubt) || errors.Is(err, position.ErrElsewhere)
}

// readAgain stores a batch that the group has acknowledged and the database lacks.
func (r *reader) readAgain(ctx, link context.Context) error {
	batch, err := r.readRange(link, r.at.id, r.lead)
	if err != nil {
		return err
	}
	if len(batch) == 0 {
		r.lead = r.at.id
		return errInDoubt
	}
	e, err := r.extent(link)
	if err != nil {
		return err
	}
	err = r.advance(ctx, span{batch, r.at, e})
	if errors.Is(err, position.ErrElsewhere) {
		backoff.Sleep(link, patience) // another instance does the same, and a race would slow both
	}
	return err
}

// readOn takes new entries, and stores the pending ones up to the last of them. If there is no new entry, it
// stores those that were abandoned.
func (r *reader) readOn(ctx, link context.Context) error {
	if len(r.held) == 0 {
		err := r.take(link)
		if err != nil {
			return err
		}
	}
	idle := len(r.held) == 0
	began := time.Now()
	for idle || len(r.held) > 0 {
		next, err := r.locate(link, r.held) // while other instances have their turn
		if err != nil {
			return err
		}
		batch, err := r.awaitTurn(link, began)
		if err != nil || len(batch) == 0 {
			return err
		}
		batch, err = r.storePending(ctx, link, batch, next)
		if err != nil {
			return err
		}
		err = r.ack(context.WithoutCancel(link), batch)
		if err != nil {
			return err
		}
		r.release(batch[len(batch)-1].id)
	}
	return nil
}

// take waits a while for a new entry, and holds it with those that follow.
func (r *reader) take(ctx context.Context) error {
	if r.stale.Load() { // after the read, trimmed entries would look like the other receiver's work
		v, err := r.view(ctx)
		if err != nil {
			return err
		}
		err = r.checkUnread(ctx, v, r.at)
		if err != nil {
			return err
		}
	}
	var err error
	r.held, err = r.gather(func(have []record, count int) ([]record, error) {
		return r.read(ctx, count, len(have) == 0)
	})
	return err
}

// release drops the held entries up to an id.
func (r *reader) release(last entryID) {
	done := until(r.held, func(e record) bool { return last.before(e.id) })
	r.held = r.held[len(done):]
}

// awaitTurn returns the start of the pending list, once that is held by this instance or abandoned. It waits only if it holds entries.
//
// It drops a held entry that is not pending. Either another instance has stored that, or a new master will deliver it again.
func (r *reader) awaitTurn(ctx context.Context, began time.Time) ([]record, error) {
	last := lastID
	if len(r.held) > 0 {
		last = r.held[len(r.held)-1].id
	}
	for delay := time.Millisecond; ; delay += time.Millisecond {
		pending, err := r.pending(ctx, last, receive.Batch)
		if err != nil || len(pending) == 0 {
			r.held = nil
			return nil, err
		}
		r.release(parseID(pending[0].ID).previous())
		if own := leading(r.held, pending); len(own) > 0 {
			return r.fill(ctx, own, pending)
		}
		if ids := r.abandoned(pending, began); len(ids) > 0 {
			r.tracker.LogTakeover(ctx, "stream", r.stream, "entries", len(ids))
			return r.gather(func(have []record, count int) ([]record, error) {
				rest := ids[len(have):]
				return r.fetch(ctx, rest[:min(count, len(rest))]...)
			})
		}
		if len(r.held) == 0 {
			return nil, nil
		}
		backoff.Sleep(ctx, min(delay, patience/20))
	}
}

// fill extends a batch by the pending entries that follow it. Instances that read at the same time get
// alternate entries, and would otherwise store them in many small turns.
func (r *reader) fill(ctx context.Context, own []record, pending []redis.XPendingExt) ([]record, error) {
	if len(own) == len(pending) {
		return own, nil
	}
	all, err := r.readRange(ctx, own[0].id.previous(), parseID(pending[len(pending)-1].ID))
	all = leading(all, pending)
	if len(all) < len(own) {
		return own, err
	}
	return all, nil
}

// leading returns the first entries, as far as the pending list begins with them.
func leading(entries []record, pending []redis.XPendingExt) []record {
	n := 0
	for n < min(len(pending), len(entries)) && parseID(pending[n].ID) == entries[n].id {
		n++
	}
	return entries[:n]
}

// abandoned returns the ids at the start of the pending list that another instance has held for too long.
func (r *reader) abandoned(pending []redis.XPendingExt, began time.Time) (ids []entryID) {
	holds := len(r.held) > 0
	impatient := holds && time.Since(began) >= patience // even if something resets the idle times
	for _, p := range pending {
		id := parseID(p.ID)
		own := holds && id == r.held[0].id
		overdue := impatient || p.Idle >= patience
		if own || !overdue {
			break
		}
		ids = append(ids, id)
	}
	return ids
}

// readRange returns a batch of the entries that follow one id and do not follow another.
func (r *reader) readRange(ctx context.Context, after, last entryID) ([]record, error) {
	return r.gather(func(have []record, count int) ([]record, error) {
		if len(have) > 0 {
			after = have[len(have)-1].id
		}
		return r.entries(ctx, after, last, count)
	})
}

// gather calls more until the batch is full or there are no more entries. It adapts the step to their size.
func (r *reader) gather(more func(have []record, count int) ([]record, error)) (batch []record, _ error) {
	for total := 0; len(batch) < receive.Batch && total < batchBytes; {
		count := min(r.step, receive.Batch-len(batch))
		got, err := more(batch, count)
		if err != nil {
			return nil, err
		}
		if len(got) == 0 {
			break
		}
		size := 0
		for i := range got {
			size += got[i].size
		}
		r.step = max(1, min(2*r.step, maxStep, batchBytes/(size/len(got)+1)))
		total += size
		batch = append(batch, got...)
		if len(got) < count {
			break
		}
	}
	return batch, nil
}
