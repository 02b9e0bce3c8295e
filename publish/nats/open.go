package nats

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/receive"
)

// open finds or creates the durable and its position. A new consumer skips the messages from before its start.
func (r *reader) open(ctx context.Context) error {
	past := r.memory.Past() // ask first: another instance may be about to create the durable and catch up
	info, err := r.info(ctx)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		if err := r.createMissing(ctx, r.startAt, past); err != nil {
			return err
		}
		r.wasMissing = true
		r.presence.end()
		info, err = r.info(ctx)
	}
	if err != nil {
		return err
	}
	r.created = info.Created
	r.puller, err = newPuller(r.durable, &info.Config)
	if err != nil {
		return err
	}
	if info.NumWaiting > 0 { // another instance is reading
		r.presence.begin()
	}
	v, err := r.locate(ctx)
	for errors.Is(err, position.ErrElsewhere) {
		v, err = r.locate(ctx)
	}
	if err != nil {
		return err
	}
	r.warnOfFilter(ctx)
	r.report(v.ConsumerInfo)
	r.joined = true
	return nil
}

func (r *reader) warnOfFilter(ctx context.Context) {
	if !r.filtered() {
		return
	}
	log := r.Logger.With("stream", r.Stream, "durable", r.Durable)
	if len(r.Subjects) == 0 {
		log.WarnContext(ctx, "the durable receives only some subjects: name them in the source, or change its filter (nats consumer edit)",
			"subjects", strings.Join(r.filters, ","))
	}
	if r.settings == nil {
		log.WarnContext(ctx, "cannot see the stream's retention, so a reported loss may be false: let the user publish to "+r.subject("STREAM.INFO."+r.Stream))
	}
}

// createMissing creates the durable at the consumer's position. Without one, a durable that has vanished is a loss.
func (r *reader) createMissing(ctx context.Context, start time.Time, past receive.Past) error {
	if err := r.checkSubjects(ctx); err != nil { // a durable would keep a mistyped subject
		return err
	}
	all, err := r.tracker.Read(ctx)
	if err != nil {
		return err
	}
	here, others, err := r.namesakes(ctx, all)
	if err != nil {
		return err
	}
	if r.tracker.Lasts() {
		r.creator = past.Identity
	}
	create := r.create // a start time would have to be searched at each connect, so it takes a sequence
	switch {
	case len(here) > 0 && !here[0].Stale:
		return r.restore(ctx, here[0].at.seq+1)
	case !past.Resume.IsZero():
		err = r.reportVanished(ctx, loss.Vanished(r.Stream, r.String(), past), slices.Concat(here, others))
		start = slices.MaxFunc([]time.Time{start, past.Resume}, time.Time.Compare)
		create = r.restore
	case past.Joined:
		err = r.reportVanished(ctx, loss.VanishedEarly(r.Stream, r.String()), slices.Concat(here, others))
	}
	if err != nil {
		return err
	}
	seq, err := r.seqAt(ctx, start)
	if err != nil {
		return err
	}
	return create(ctx, seq)
}

// reportVanished reports the loss of a durable, before another one is created.
func (r *reader) reportVanished(ctx context.Context, lost receive.Loss, earlier []namesake) error {
	var last namesake
	if len(earlier) > 0 {
		last = slices.MaxFunc(earlier, byMove)
	}
	lost.Since = r.since(last.at)
	// An interest stream keeps nothing until then, so a mend misses the messages that come while it runs.
	lost.MayLast = r.settings == nil || r.retains(jetstream.InterestPolicy)
	return r.memory.Lost(ctx, lost)
}

func byMove(a, b namesake) int { return a.Moved.Compare(b.Moved) }

// A namesake is the position of another durable with the same names.
type namesake struct {
	position.Position
	at mark
}

// namesakes returns the positions of this stream's earlier durables, with the latest first. The others
// belong to a stream that is gone, or to another broker.
func (r *reader) namesakes(ctx context.Context, all position.Snapshot) (here, others []namesake, err error) {
	own := r.key()
	for key, p := range all.Positions {
		key.Incarnation = own.Incarnation
		at, err := markOf(p)
		if key != own || err != nil {
			continue
		}
		known, err := r.recognizes(ctx, at)
		switch {
		case err != nil:
			return nil, nil, err
		case known:
			here = append(here, namesake{p, at})
		default:
			others = append(others, namesake{p, at})
		}
	}
	slices.SortFunc(here, func(a, b namesake) int { return b.Moved.Compare(a.Moved) })
	return here, others, nil
}

// enter creates the durable's position. That replaces the positions of the stream's earlier durables.
func (r *reader) enter(ctx context.Context, v view, all position.Snapshot) (at mark, err error) {
	here, others, err := r.namesakes(ctx, all)
	if err != nil {
		return at, err
	}
	if err := r.takeOver(ctx, v, all, here); err != nil {
		return at, err
	}
	if len(here) == 0 {
		if err := r.reportReplaced(ctx, v, others); err != nil {
			return at, err
		}
	}
	undecided, how := false, byStarting
	switch {
	case len(here) > 0 && here[0].Skip:
		how = bySkipping
		at, err = r.obey(ctx, v, here[0].Position)
	case len(here) > 0 && !here[0].Stale:
		how = byInheriting
		at, err = r.inherit(ctx, v, here[0])
		if err == nil {
			undecided, err = r.replacedAhead(ctx, v, here[0].Position, at)
		}
	case len(here)+len(others) == 0 && r.inboxCovers(v):
		at, err = r.adopt(ctx, v, time.Time{})
	default:
		at, err = r.adopt(ctx, v, r.memory.Past().Recent)
	}
	if err != nil {
		return at, err
	}
	if how == byStarting && len(r.ledger.lines) == 0 {
		at.tag = tagOf(r.filters)
	}
	if err := r.record(ctx, v, at, how); err != nil {
		return at, err
	}
	moves := []position.Move{r.move("", at)}
	moves[0].Undecided = undecided
	for _, p := range here {
		moves = append(moves, position.Move{Key: p.Key, From: p.Offset})
	}
	err = r.tracker.Move(ctx, moves...)
	if err == nil && len(here) == 0 {
		r.logIfInherited(ctx, v, at)
	}
	if err == nil && undecided {
		return at, position.ErrElsewhere // the caller reads the position again
	}
	return at, err
}

// inboxCovers reports whether all that the durable has acknowledged belongs in the inbox: this outbox has
// created the durable, and cannot have forgotten a message since.
func (r *reader) inboxCovers(v view) bool {
	past := r.memory.Past()
	isOurs := past.Identity != "" && v.Config.Metadata[creatorKey] == past.Identity
	return isOurs && r.created.After(past.Resume)
}

// inherit returns the mark of an earlier durable, unless an operator has let this one begin before it.
// A durable with a wider filter does that for the added subjects, which is no reason to read the others again.
func (r *reader) inherit(ctx context.Context, v view, earlier namesake) (mark, error) {
	if earlier.at.matches(v.ConsumerInfo) {
		return earlier.at, nil
	}
	hasAll := v.gone == earlier.at.seq && v.NumPending == minus(v.last, v.gone)
	if r.retains(jetstream.InterestPolicy) && v.last > earlier.at.seq && !hasAll {
		reason := fmt.Sprintf("the %v has vanished for a time, and interest retention keeps no messages without it", r.durable)
		err := r.memory.Lost(ctx, r.rangeLoss(earlier.Position, earlier.at.seq, v.gone, reason))
		if err != nil {
			return mark{}, err
		}
	}
	if max(floor(v.ConsumerInfo), v.gone) < earlier.at.seq && !r.ledger.widens(r.filters) {
		r.tracker.LogRewind(ctx, "stream", r.Stream, "position", earlier.at.seq, "group", floor(v.ConsumerInfo))
		at, err := r.skip(ctx, v)
		at.peak = earlier.at.reached()
		return at, err
	}
	r.presence.end()
	earlier.at.number = 0
	return earlier.at, nil
}

// reportReplaced reports a loss if someone has created both the stream and the durable since the consumer last read under their names.
// It leaves the old position, which a receiver for another broker may still use.
func (r *reader) reportReplaced(ctx context.Context, v view, others []namesake) error {
	if len(others) == 0 || r.wasMissing || !r.memory.Past().Joined {
		return nil
	}
	last := slices.MaxFunc(others, byMove)
	if last.Skip || last.Stale || last.Moved.After(r.created) || last.at.matches(v.ConsumerInfo) {
		return nil
	}
	return r.memory.Lost(ctx, receive.Loss{
		ID: r.lossID("replaced", last.Offset), Topic: r.Stream, Since: r.since(last.at),
		Reason: fmt.Sprintf("the %v is new, and the stream does not have the consumer's position. If the stream was created anew, its unread messages are gone", r.durable),
	})
}
