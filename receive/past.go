package receive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/reception"
)

var _ Memory = (*session)(nil)

var errUnlisted = errors.New("the receiver is not on the list of receivers")

const (
	// lookBack is how much history a vanished group reads again. Every inbox remembers that, and it covers wrong clocks.
	lookBack = 24 * time.Hour
	// skew replaces lookBack for a consumer that has been away for longer.
	skew = time.Minute
)

// inheritPast takes over the past of the instances that have had the same name and source. Their reports carry it from run to run.
func (r *Receiver) inheritPast(earlier []outbox.ReceiverState, source string) {
	r.change(func(own *outbox.ReceiverState) {
		if own.Since.IsZero() {
			own.Since = time.Now().UTC()
		}
		for _, s := range earlier {
			if s.Consumer != r.cfg.Name || s.Source != source || s.Since.IsZero() {
				continue
			}
			own.Joined = own.Joined || s.Joined || !s.CaughtUp.IsZero()
			own.JoinedAt = earliest(own.JoinedAt, s.JoinedAt)
			if s.Unnamed != "" && len(r.cfg.Producers) > 0 && !r.isNamed(s.Unnamed) {
				own.Unnamed = s.Unnamed
			}
			if s.Since.Before(own.Since) {
				own.Since = s.Since
			}
			if s.CaughtUp.After(own.CaughtUp) {
				own.CaughtUp = s.CaughtUp
			}
		}
	})
}

// earliest returns the earlier of two times. A zero time is unknown.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// A sample is a count of the messages that wait at the broker.
type sample struct {
	at    time.Time
	taken int64 // the instance's count of deliveries once it has taken that many more
}

// noteWaiting advances CaughtUp. A busy consumer never sees an empty broker, but it sees that it has
// taken as many messages as were waiting at an earlier count.
func (r *Receiver) noteWaiting(s *outbox.ReceiverState) {
	last := r.sample
	now := time.Now().UTC()
	taken := s.Stored + s.Undecodable
	if s.StartedLate && s.Waiting < 0 && r.warning == "" && !s.Full && !r.selfDated {
		r.estimate.noteWorking(now)
	} else {
		r.estimate = estimate{}
	}
	if s.Waiting < 0 || r.warning != "" {
		r.sample = sample{}
		return
	}
	// Keep a count until it is reached, or until other instances have brought a newer one closer.
	reached := taken >= last.taken
	if reached || taken+s.Waiting <= last.taken {
		r.sample = sample{now, taken + s.Waiting}
	}
	switch {
	case s.Waiting == 0:
		s.CaughtUp = now
	case reached && !r.selfDated && last.at.After(s.CaughtUp):
		s.CaughtUp = last.at
	}
}

// noteByKey notes that the source's broker has a queue for each key.
func (r *Receiver) noteByKey() { r.change(func(s *outbox.ReceiverState) { s.ByKey = true }) }

// noteCaughtUp advances CaughtUp for a source that cannot count, or whose count does not show which messages are left.
func (r *Receiver) noteCaughtUp(upTo time.Time) {
	r.change(func(s *outbox.ReceiverState) {
		r.selfDated = true
		if upTo.After(s.CaughtUp) {
			s.CaughtUp = upTo.UTC()
		}
	})
}

func (s *session) Past() Past {
	state := s.r.State()
	past := Past{Identity: s.r.shortIdentity(), Joined: state.Joined, JoinedAt: state.JoinedAt, CaughtUp: state.CaughtUp, Recent: state.Since}
	past.Mends = len(s.r.cfg.Producers) > 0
	if past.CaughtUp.IsZero() {
		return past
	}
	past.Resume = earliest(time.Now().Add(-lookBack), past.CaughtUp.Add(-skew))
	if past.Resume.After(past.Recent) {
		past.Recent = past.Resume
	}
	return past
}

func (s *session) Has(ctx context.Context, d *Delivery) (bool, error) {
	has, err := s.HasEach(ctx, []Delivery{*d})
	return err == nil && has[0], err
}

// HasEach asks for the likeliest id of every delivery, and then for the next id of those that it has not found.
func (s *session) HasEach(ctx context.Context, all []Delivery) ([]bool, error) {
	has, ids := make([]bool, len(all)), make([][]uuid.UUID, len(all))
	open := make([]int, len(all))
	for i := range all {
		ids[i], open[i] = s.r.possibleIDs(&all[i]), i
	}
	for round := 0; len(open) > 0; round++ {
		open = slices.DeleteFunc(open, func(i int) bool { return has[i] || round >= len(ids[i]) })
		for some := range slices.Chunk(open, dialect.MaxList) {
			var asked []uuid.UUID
			for _, i := range some {
				asked = append(asked, ids[i][round])
			}
			found, err := s.r.inInbox(ctx, asked)
			if err != nil {
				return nil, s.r.wrap("read the inbox", err)
			}
			for n, i := range some {
				has[i] = found[asked[n]]
			}
		}
	}
	return has, nil
}

// possibleIDs returns the ids under which an instance may have stored d, the likeliest first.
func (r *Receiver) possibleIDs(d *Delivery) (distinct []uuid.UUID) {
	m := r.decode(d, uuid.Nil)[0]
	// The instance that stored it may have had other settings.
	plain := Config{Plain: true}
	ids := []uuid.UUID{m.ID, reception.DeadID(m.ID), undecodableID(d)}
	anyBody := *d
	anyBody.BodyField = ""
	if e, err := plain.read(&anyBody, uuid.Nil); err == nil {
		ids = append(ids, e.ID, reception.DeadID(e.ID), e.former)
	}
	for _, id := range ids {
		if id != uuid.Nil && !slices.Contains(distinct, id) {
			distinct = append(distinct, id)
		}
	}
	return distinct
}

func (s *session) Instances(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	list, err := s.r.outbox.Receivers(ctx)
	n, listed := 0, false
	for _, other := range list {
		if other.Running && other.Source != "" {
			n++
			listed = listed || other.Owner == s.r.cfg.Owner
		}
	}
	if err == nil && !listed {
		err = errUnlisted
	}
	return n, err
}

func (s *session) Lost(ctx context.Context, loss Loss) error { //nolint:contextcheck // a source's own timeouts are too short for a mend
	if len(s.r.cfg.Producers) > 0 {
		ctx = s.run
	}
	if own := s.r.State(); loss.Since.IsZero() && !own.CaughtUp.IsZero() {
		reading, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		reports, err := s.r.outbox.Receivers(reading)
		if err != nil {
			return err
		}
		others := slices.DeleteFunc(reports, func(o outbox.ReceiverState) bool { return o.Owner == own.Owner })
		loss.Since = caughtUpOf(append(others, own), own.Source)
	}
	_, err := s.r.lose(ctx, loss)
	return err
}

// caughtUpOf returns the time up to which a consumer has taken a source's messages, or zero if it has never caught up.
// The slowest running instance counts, because the others may not see the messages that it holds.
func caughtUpOf(reports []outbox.ReceiverState, source string) time.Time {
	var furthest, slowest time.Time
	for i := range reports {
		if s := &reports[i]; s.Source == source {
			furthest = latest(furthest, s.CaughtUp)
			if s.Running {
				slowest = earliest(slowest, cmp.Or(s.CaughtUp, s.JoinedAt))
			}
		}
	}
	if furthest.IsZero() {
		return furthest
	}
	return earliest(furthest, slowest)
}
