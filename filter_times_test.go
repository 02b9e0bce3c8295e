package outbox_test

import (
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
)

// withDone returns an outbox with three published messages, which were done 1, 2 and 3 seconds after 1970.
func withDone(t *testing.T) *outbox.Outbox {
	t.Helper()
	o := withDead(t, 3)
	_, err := o.Discard(t.Context(), outbox.Filter{All: true}, 0)
	if err == nil {
		_, err = o.DB().ExecContext(t.Context(), `UPDATE outbox_done SET done_at = seq * 1000000, outcome = 'published'`)
	}
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func TestDoneTimesAreExact(t *testing.T) {
	o := withDone(t)
	second := time.Unix(2, 0)
	for _, c := range []struct {
		outbox.Filter
		want int
	}{
		{outbox.Filter{DoneSince: second}, 2},
		{outbox.Filter{DoneSince: second.Add(time.Microsecond)}, 1},
		{outbox.Filter{DoneUntil: second}, 2},
		{outbox.Filter{DoneUntil: second.Add(-time.Microsecond)}, 1},
		{outbox.Filter{DoneSince: second, DoneUntil: second}, 1},
	} {
		if n, err := o.Replayable(t.Context(), c.Filter, 0); n != c.want || err != nil {
			t.Errorf("%s: %d, %v; want %d", c.Filter, n, err, c.want)
		}
	}
}

func TestAuditHasNoAges(t *testing.T) {
	ctx, o := t.Context(), withDone(t)
	p, err := o.As("jo", "")
	if err != nil {
		t.Fatal(err)
	}
	apply := func(s *outbox.Selection, err error) error {
		if err != nil {
			return err
		}
		_, err = p.Apply(ctx, s)
		return errors.Join(err, s.Close())
	}
	done := outbox.Filter{Since: 2 * time.Hour, Until: time.Hour}
	waiting := outbox.Filter{EnqueuedWithin: 2 * time.Hour, OlderThan: time.Hour}
	_, replayed := p.Replay(ctx, done, 0)
	_, discarded := p.Discard(ctx, waiting, 0)
	err = errors.Join(replayed, discarded, apply(o.SelectRequeue(ctx, waiting, 0)),
		apply(o.SelectReplay(ctx, done, outbox.ReplayOptions{})), apply(o.SelectUndo(ctx, done, outbox.UndoOptions{})))
	list, _ := o.Audit(ctx, 0, 10)
	if err != nil || len(list) != 5 {
		t.Fatalf("%d actions, %v; want 5", len(list), err)
	}
	for _, a := range list {
		bounds := regexp.MustCompile(`since (\S+Z) --(?:until|older-than) (\S+Z)$`).FindStringSubmatch(a.Selection)
		if bounds == nil {
			t.Fatalf("%s records %s, want two times", a.Action, a.Selection)
		}
		from, _ := time.Parse(time.RFC3339, bounds[1])
		to, _ := time.Parse(time.RFC3339, bounds[2])
		if to.Sub(from).Round(time.Millisecond) != time.Hour || a.BegunAt.Sub(to) < time.Hour-time.Millisecond {
			t.Errorf("%s at %v records %s", a.Action, a.BegunAt, a.Selection)
		}
	}
}

// Once its messages are gone, a selection's filter must not take those that its limit left out.
func TestFilterOfALimitedSelection(t *testing.T) {
	ctx := t.Context()
	o := withDead(t, 502)
	for limit, want := range map[int]bool{2: true, 501: false, 600: true} {
		s, err := o.SelectDiscard(ctx, outbox.Filter{All: true}, limit)
		if err != nil {
			t.Fatal(err)
		}
		f, exact := s.Filter()
		n, err := o.Discardable(ctx, f, 0)
		if err = errors.Join(err, s.Close()); err != nil || exact != want || exact && n != s.Len() {
			t.Errorf("limit %d: the filter selects %d of %d, and exact is %t: %v", limit, n, s.Len(), exact, err)
		}
	}
}
