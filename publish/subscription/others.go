package subscription

import (
	"context"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// introduce tells the consumer's other sources which outbox this one reads.
func (f *follower) introduce(ctx context.Context) error {
	passthrough.ReportReader(ctx, f.Source, string(position.NewReader(f.name, f.cfg.Topics, "")))
	found, err := engine.Of(f.producer).Inspect(diagnose.WithoutAdvice(ctx), f.producer.DB())
	if err != nil {
		return f.wrap(ctx, err)
	}
	f.reader = position.NewReader(f.name, f.cfg.Topics, found.Identity)
	passthrough.ReportReader(ctx, f.Source, string(f.reader))
	return nil
}

// isForeign reports whether a source of another outbox has last moved a position. That outbox has the same log, so it is a
// copy of this one, or the one that this replaces.
func (f *follower) isForeign(p position.Position) bool {
	theirs, own := p.Reader.Producer(), f.reader.Producer()
	return theirs != "" && own != "" && theirs != own
}

// refuseCopy fails while a source of another outbox works with one of the positions.
func (f *follower) refuseCopy(snapshot position.Snapshot) error {
	for _, t := range f.topics {
		if p := snapshot.Positions[t.key]; f.isForeign(p) && t.generation == f.feed.Generation && snapshot.Works(p.Reader) {
			return fmt.Errorf("another running source of this consumer reads a copy of this producer's outbox, so both would share the position of the topic %q: "+
				"stop the one that is replaced; if both stay, run this version's outbox migrate with --new-identity on each", t.name)
		}
	}
	return nil
}

// takeBack moves a closed position past the purged messages, if its successor has got them.
func (f *follower) takeBack(ctx context.Context, snapshot position.Snapshot) error {
	for i := range f.topics {
		t := &f.topics[i]
		next, started := snapshot.Successor(t.key)
		if !started || !next.Known {
			continue
		}
		cut, err := f.feed.Cut(ctx)
		if err != nil {
			return f.wrap(ctx, err)
		}
		if !next.Running && !next.CaughtUp.IsZero() && f.feed.From(next.CaughtUp) < cut.At {
			continue // check reports the loss
		}
		oldest, err := f.feed.Seek(ctx, f.note.start)
		if err != nil {
			return f.wrap(ctx, err)
		}
		if ahead := f.markAt(oldest); ahead.compare(t.mark) > 0 {
			t.mark = ahead
		}
	}
	return nil
}

// A meeting is another source that brings one of the topics.
type meeting struct{ topic, source string }

// meetOthers notes where the source has caught up with another one of the same topic. It opens a closed position
// again once the successor has stopped, or the producer has given up its broker.
func (f *follower) meetOthers(ctx context.Context, snapshot position.Snapshot) (err error) {
	var has, known bool
	if slices.ContainsFunc(f.topics, func(t topic) bool { return snapshot.Handover(t.key).IsClosed() }) {
		if has, known, err = control.HasBroker(ctx, engine.Of(f.producer), f.producer.DB()); err != nil {
			return f.wrap(ctx, err)
		}
	}
	var moves []position.Move
	for _, t := range f.topics {
		h := snapshot.Handover(t.key)
		if next, started := snapshot.Successor(t.key); started && !next.Running || h.IsClosed() && known && !has {
			moves = append(moves, snapshot.HandOver(t.key, ""))
		}
		others := slices.DeleteFunc(snapshot.Elsewhere(t.key.Topic), h.Allows)
		if len(others) == 0 {
			continue
		}
		m := meeting{t.name, slices.Min(others)}
		if _, begun := f.meets[m]; !begun {
			last, err := f.feed.LastPos(ctx)
			if err != nil {
				return f.wrap(ctx, err)
			}
			f.meets[m] = last
		}
		if t.Pos >= f.meets[m] {
			moves = append(moves, snapshot.HandOver(t.key, h.With(m.source)))
			delete(f.meets, m)
		}
	}
	if len(moves) == 0 {
		return nil
	}
	return f.tracker.Move(ctx, moves...)
}
