package main

import (
	"slices"
	"testing"
	"time"
)

// historyOf returns a history from pairs of commit and arrival, in seconds.
func historyOf(now time.Duration, messages [][2]time.Duration) history {
	h := history{now: now * time.Second}
	for _, m := range messages {
		h.sent = append(h.sent, m[0]*time.Second)
		h.arrived = append(h.arrived, m[1]*time.Second)
	}
	return h
}

// The broker returns at 60, and it is now 100. A message may take 2 s, and the calm must last 5 s.
func TestNormalAt(t *testing.T) {
	for name, c := range map[string]struct {
		messages [][2]time.Duration
		want     time.Duration
		ok       bool
	}{
		"late only before the return":  {[][2]time.Duration{{1, 9}, {61, 62}}, 60, true},
		"a backlog that shrinks":       {[][2]time.Duration{{10, 70}, {69, 78}, {77, 80}, {80, 81}}, 80, true},
		"new messages pass an old one": {[][2]time.Duration{{10, 90}, {61, 62}, {70, 71}}, 90, true},
		"exactly the limit":            {[][2]time.Duration{{10, 70}, {70, 72}}, 70, true},
		"a relapse during the calm":    {[][2]time.Duration{{10, 70}, {72, 76}}, 76, true},
		"a delay after the calm":       {[][2]time.Duration{{10, 70}, {73, 80}}, 70, true},
		"the calm is not over":         {[][2]time.Duration{{10, 96}}, 96, false},
		"a message is missing":         {[][2]time.Duration{{10, 0}, {11, 70}}, 100, false},
		"a new message is under way":   {[][2]time.Duration{{10, 95}, {99, 0}}, 95, true},
	} {
		got, ok := historyOf(100, c.messages).normalAt(60*time.Second, 2*time.Second, 5*time.Second)
		if want := c.want * time.Second; got != want || ok != c.ok {
			t.Errorf("%s: got %v, %v, want %v, %v", name, got, ok, want, c.ok)
		}
	}
}

func TestP99CountsMessagesUnderWay(t *testing.T) {
	h := historyOf(20, [][2]time.Duration{{1, 19}, {10, 9}, {10, 0}, {15, 16}})
	if got, want := h.p99(10*time.Second, 15*time.Second), 9900*time.Millisecond; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestOutageFigures(t *testing.T) {
	h := historyOf(40, [][2]time.Duration{{9, 9}, {10, 21}, {19, 22}, {20, 24}, {24, 24}})
	r := recovery{stop: 10 * time.Second, back: 20 * time.Second, first: 21 * time.Second, normal: 24 * time.Second, usual: time.Second / 2}
	if got, want := r.figures(h, 7), []float64{4, 1, 10, 0.2, 0.25, 500, 7}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v for %q", got, want, outageColumns)
	}
}
