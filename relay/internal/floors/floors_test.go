package floors

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// look passes the horizons to f, a second apart, and returns the time after the last.
func look(t *testing.T, f *Floors, now time.Time, horizons ...dialect.Horizon) time.Time {
	t.Helper()
	for _, h := range horizons {
		now = now.Add(time.Second)
		q, ok := f.Next(now, false)
		if !ok {
			t.Fatal("Next returned false, want a horizon query to be due")
		}
		f.Done(now, q, &h)
	}
	return now
}

func sure(newest, begun, running, oldest int64) dialect.Horizon {
	return dialect.Horizon{Newest: newest, Begun: begun, Running: running, Oldest: oldest, Server: 1, Sure: true}
}

func TestHorizons(t *testing.T) {
	unsure, nameless, other := sure(20, 6, 6, 0), sure(20, 6, 6, 0), sure(30, 7, 7, 0)
	unsure.Sure, nameless.Server, other.Server = false, 0, 2
	for name, c := range map[string]struct {
		horizons   []dialect.Horizon
		poll, read int64
	}{
		"one proves nothing":     {[]dialect.Horizon{sure(10, 5, 5, 0)}, 0, 0},
		"all writers have ended": {[]dialect.Horizon{sure(10, 5, 5, 0), sure(20, 6, 6, 0)}, 10, 10},
		"a writer is open":       {[]dialect.Horizon{sure(10, 5, 4, 0), sure(20, 6, 4, 0)}, 0, 0},
		"a message is ready":     {[]dialect.Horizon{sure(10, 5, 5, 0), sure(20, 6, 6, 7)}, 6, 6},
		"the engine estimates":   {[]dialect.Horizon{unsure, unsure}, 20, 0},
		"the server has no name": {[]dialect.Horizon{nameless, nameless}, 20, 0},
		"another server":         {[]dialect.Horizon{sure(10, 5, 5, 0), sure(20, 6, 6, 0), other}, 0, 0},
		"commits were lost":      {[]dialect.Horizon{sure(10, 5, 5, 0), sure(20, 6, 6, 0), sure(15, 7, 7, 0)}, 0, 0},
	} {
		f := New(2)
		look(t, f, time.Unix(0, 0), c.horizons...)
		if poll, read := f.ForPoll().Lanes[1], f.ForRead().Of(1); poll != c.poll || read != c.read {
			t.Errorf("%s: polls start above %d and reads above %d, want %d and %d", name, poll, read, c.poll, c.read)
		}
	}
}

func TestRiseAndReset(t *testing.T) {
	f := New(2)
	now := look(t, f, time.Unix(0, 0), sure(100, 5, 5, 11), sure(200, 6, 6, 11))
	m := f.ForRead()
	f.Rise(m, 0, 50)
	f.Rise(m, 1, 150) // a row above 100 may still commit
	if got := f.ForRead(); got.Of(0) != 50 || got.Of(1) != 100 || !f.Valid(m, 0) {
		t.Errorf("floors are %v, want 50 and 100", got.Lanes)
	}
	q, _ := f.Next(now.Add(time.Second), false)
	f.Reset()
	f.Rise(m, 0, 60)
	f.Done(now, q, new(sure(300, 7, 7, 0)))
	if got := f.ForRead(); got.Of(0) != 0 || f.Valid(m, 0) {
		t.Errorf("floors are %v, want results from before a reset to be ignored", got.Lanes)
	}
}

func TestSweepLowersWrongFloors(t *testing.T) {
	f := New(1)
	now := look(t, f, time.Unix(0, 0), sure(100, 5, 5, 0), sure(100, 5, 5, 0))
	look(t, f, now.Add(sweepEvery), sure(100, 5, 5, 8))
	if got := f.ForPoll().Lanes[0]; got != 7 {
		t.Errorf("the floor is %d after a sweep found seq 8, want 7", got)
	}
}

func TestSearchesThatRaiseNoFloorAreRare(t *testing.T) {
	estimate := func(running int64) dialect.Horizon {
		return dialect.Horizon{Newest: 10, Running: running, Begun: running + 60, Server: 1}
	}
	for name, c := range map[string]struct {
		horizons []dialect.Horizon
		rare     bool
	}{
		"a writer is open":       {[]dialect.Horizon{sure(10, 5, 4, 0), sure(20, 6, 4, 0)}, false},
		"an estimate has passed": {[]dialect.Horizon{estimate(0), estimate(60)}, false},
		"an estimate is pending": {[]dialect.Horizon{estimate(0), estimate(1)}, true},
		"floors are off":         {[]dialect.Horizon{{}}, true},
	} {
		f := New(1)
		now := look(t, f, time.Unix(0, 0), c.horizons...)
		if _, due := f.Next(now.Add(waitEvery-1), false); due == c.rare {
			t.Errorf("%s: a search is due within %v: %v, want %v", name, waitEvery, due, !c.rare)
		}
	}
}
