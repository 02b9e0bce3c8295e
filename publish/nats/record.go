package nats

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/receive"
)

// This file keeps the [ledger] up with the position. Releases up to 0.8.0 move the position and keep no ledger.
// The durable's filter then tells what they have read, unless the inbox contradicts it.

// inboxKeeps is how long every inbox remembers a message.
const inboxKeeps = 24 * time.Hour

// An arrival says how the consumer has come to a mark.
type arrival int

const (
	byReading    arrival = iota
	byStarting           // the database has had no position
	byInheriting         // the position was an earlier durable's
	bySkipping
)

// record brings the ledger up to a mark.
func (r *reader) record(ctx context.Context, v view, at mark, how arrival) (err error) {
	l := r.ledger
	_, exists := l.lines[origin]
	if how == bySkipping {
		l.lines[origin] = line{seq: at.seq}
	} else if err := r.recordOldSkip(ctx, at); err != nil {
		return err
	}
	switch {
	case !exists:
		err = r.beginLedger(ctx, v, at, how)
	case at.tag == "":
		err = r.resumeLedger(ctx, v, at)
	}
	if err != nil {
		return err
	}
	l.follow(at)
	return l.save(ctx, nil)
}

// takeOver moves the lines of the stream's earlier durables to this one. It also takes those whose position is gone,
// since a release without ledgers leaves them behind. It fails with [position.ErrElsewhere] if it has moved any.
func (r *reader) takeOver(ctx context.Context, v view, all position.Snapshot, earlier []namesake) error {
	l := r.ledger
	var old []position.Move
	for _, p := range all.Positions {
		owner, subject, found, ok := parseLine(p)
		_, inUse := all.Positions[owner]
		isEarlier := slices.ContainsFunc(earlier, func(n namesake) bool { return n.Key == owner })
		sameNames := owner.Broker == l.key.Broker && owner.Group == l.key.Group && owner.Topic == l.key.Topic
		if !ok || !sameNames || owner == l.key || inUse && !isEarlier {
			continue
		}
		if subject == origin && p.Skip { // see [reader.recordOldSkip]; the new durable begins at that skip
			found = line{seq: beforeStart(v.ConsumerInfo)}
		}
		if own, exists := l.lines[subject]; !exists || own.seq < found.seq {
			l.lines[subject] = found
		}
		old = append(old, position.Move{Key: p.Key, From: p.Offset})
	}
	if len(old) == 0 {
		return nil
	}
	if err := l.save(ctx, nil); err != nil {
		return err
	}
	if err := l.tracker.Move(ctx, old...); err != nil {
		return err
	}
	return position.ErrElsewhere
}

// recordOldSkip moves the origin to a skip of an older release, whose command flags the ledger's rows too.
func (r *reader) recordOldSkip(ctx context.Context, at mark) error {
	row := r.ledger.rows[origin]
	if !row.Skip {
		return nil
	}
	after, err := r.seqAt(ctx, row.Moved)
	r.ledger.lines[origin] = line{seq: min(at.seq, minus(after, 1))}
	return err
}

// beginLedger writes the first lines. The consumer has begun where its durable has.
func (r *reader) beginLedger(ctx context.Context, v view, at mark, how arrival) error {
	l := r.ledger
	l.setFilter(r.filters, at.seq)
	if how == bySkipping {
		return nil
	}
	start, err := r.seqAt(ctx, startTime(v.ConsumerInfo))
	if err != nil {
		return err
	}
	first := line{seq: max(minus(start, 1), beforeStart(v.ConsumerInfo))}
	past := r.memory.Past()
	isNew := how == byStarting && !past.Joined
	if how == byInheriting || !isNew && r.madeBySource() {
		first.tag = unsure
	}
	l.lines[origin] = first
	if how == byStarting || !r.hasSubjects() {
		return nil
	}
	return r.checkFirstFilter(ctx, at, past)
}

// checkFirstFilter reports a loss if the durable has gained a subject just before the first ledger.
// That takes new settings, which have no past, or a filter that the settings do not name.
func (r *reader) checkFirstFilter(ctx context.Context, at mark, past receive.Past) error {
	since := []time.Time{r.startAt, time.Now().Add(-inboxKeeps)}
	if past.Joined {
		if len(r.Subjects) > 0 || !r.filtered() {
			return nil
		}
		since = append(since, past.Recent)
	}
	from, err := r.seqAt(ctx, slices.MaxFunc(since, time.Time.Compare))
	if err != nil {
		return err
	}
	if first := r.ledger.lines[origin]; first.tag != unsure {
		from = max(from, first.seq+1)
	}
	lacks, err := r.inboxLacks(ctx, r.filters, from-1, at.seq)
	if err != nil || !lacks {
		return err
	}
	return r.reportPassed(ctx, r.filters, from-1, at.seq)
}

// resumeLedger moves the lines to a mark that has no tag. If the inbox lacks messages on the way, the filter was
// narrower for a time, as in a rollback. The lines then stay, so that the messages are read.
func (r *reader) resumeLedger(ctx context.Context, v view, at mark) error {
	l := r.ledger
	kept := l.kept(r.filters)
	_, from := l.lagging(kept, max(l.lines[origin].seq, beforeStart(v.ConsumerInfo)), at.seq)
	lacks, err := r.inboxLacks(ctx, kept, from, at.seq)
	if err != nil {
		return err
	}
	hasForgotten := false
	if lacks {
		_, hasForgotten, err = r.findUnstored(ctx, kept, l.lines[origin].seq, from, time.Time{})
	}
	switch {
	case err != nil:
		return err
	case !lacks, hasForgotten:
		l.setFilter(kept, at.seq)
	case r.madeBySource():
		l.setFilter(nil, 0)
		for _, subject := range kept {
			l.lines[subject] = line{seq: from}
		}
	default: // the user's own worker may have handled them
		l.setFilter(kept, at.seq)
		return r.reportPassed(ctx, kept, from, at.seq)
	}
	return nil
}

// inboxLacks reports whether the consumer has certainly not stored one of the first messages after low and up to high.
func (r *reader) inboxLacks(ctx context.Context, filters []string, low, high uint64) (bool, error) {
	batch, err := r.scan(filters, low, high, nil).next(ctx)
	if err != nil {
		return false, err
	}
	all := make([]receive.Delivery, len(batch))
	for i, m := range batch {
		all[i] = m.delivery(r.Stream)
	}
	has, err := r.memory.HasEach(ctx, all)
	if err != nil {
		return false, err
	}
	remembers := false
	for i, m := range batch {
		remembers = remembers || has[i] || time.Since(m.time) < inboxKeeps
		if remembers && !has[i] {
			return true, nil
		}
	}
	return false, nil
}

// reportPassed reports messages after low and up to end that the consumer lacks. It may not read them, because they may be skipped on purpose.
func (r *reader) reportPassed(ctx context.Context, subjects []string, low, end uint64) error {
	first, err := r.after(ctx, low, subjects, heads{})
	if err != nil {
		return err
	}
	since := r.since(mark{})
	if first != nil {
		since = first.time
	}
	return r.memory.Lost(ctx, receive.Loss{
		ID: r.lossID("gained", tagOf(subjects)), Topic: r.Stream, Since: since, Lasting: true,
		Reason: fmt.Sprintf("the %v has passed messages of %s before sequence %d that are not stored, as when it gains a subject. "+
			"The receiver cannot tell whether they were skipped on purpose",
			r.durable, strings.Join(subjects, ","), end+1),
	})
}

// recordAtStop writes how far the lines have followed. After a rollback, nothing else tells that.
func (r *reader) recordAtStop(ctx context.Context) error {
	all, err := r.tracker.Read(ctx)
	if err != nil {
		return err
	}
	at, err := markOf(all.Positions[r.key()])
	if err != nil {
		return err
	}
	l := r.readLedger(all)
	if l.rows[origin].Skip {
		return nil
	}
	l.follow(at)
	return l.save(ctx, nil)
}
