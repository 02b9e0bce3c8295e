package webhook

import (
	"net/url"
	"slices"
	"sync"
	"time"
)

const (
	// restAfter is how many URLs in a row must ask for a delay before their host rests.
	restAfter = 3
	// longestRest is short, because the limits may be those URLs' own.
	longestRest = 30 * time.Second
)

// quotas finds the hosts that seem to limit all their URLs together.
type quotas struct {
	mu      sync.Mutex
	streaks memo[*streak] // by host
	// alone has the names of the URLs that stay limited although their host has answered others. They begin no streak.
	alone memo[struct{}]
}

// A streak lists the URLs of a host that have asked for a delay since it last gave another answer.
//
// After a rest, they let the other URLs go first. Otherwise the same few could cause rest after rest, and a healthy URL
// would never get a request. Once one of them is asked again, all have had their turn, and a new streak begins.
type streak struct {
	urls       int
	delays     map[string]time.Duration // by name
	yieldUntil time.Time
}

// namesOf returns the two names of a topic's URL. Several topics may share a URL, and a signed URL may differ at each attempt.
func namesOf(topic string, u *url.URL) []string { return []string{u.String(), "topic " + topic} }

func (s *streak) has(name string) bool { return s.delays[name] > 0 }

func (q *quotas) isAlone(name string) bool {
	_, ok := q.alone.get(name)
	return ok
}

// ask notes that a topic's URL has asked for a delay. It returns how long the host must rest, or 0.
func (q *quotas) ask(topic string, u *url.URL, delay time.Duration) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	names := namesOf(topic, u)
	if slices.ContainsFunc(names, q.isAlone) {
		for _, name := range names {
			q.alone.keep(name, struct{}{}, delay+episodeGap)
		}
		return 0
	}
	e, ok := q.streaks.get(hostOf(u))
	s := e.value
	again := ok && slices.ContainsFunc(names, s.has)
	if again && time.Now().Before(s.yieldUntil) {
		return 0 // the request began before the rest
	}
	if again || !ok {
		s = &streak{delays: make(map[string]time.Duration)}
	}
	s.urls++
	for _, name := range names {
		s.delays[name] = delay
	}
	q.streaks.keep(hostOf(u), s, episodeGap)
	if s.urls%restAfter != 0 {
		return 0
	}
	rest := min(delay, longestRest)
	s.yieldUntil = time.Now().Add(rest + rest/10)
	return rest
}

// wait returns how long a topic's URL must let its host's other URLs go first.
func (q *quotas) wait(topic string, u *url.URL) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	e, ok := q.streaks.get(hostOf(u))
	if !ok || !slices.ContainsFunc(namesOf(topic, u), e.value.has) {
		return 0
	}
	return time.Until(e.value.yieldUntil)
}

// answer notes that a topic's URL has given an answer that asks for no delay. That ends its host's streak.
func (q *quotas) answer(topic string, u *url.URL) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e, ok := q.streaks.get(hostOf(u)); ok {
		for name, delay := range e.value.delays {
			q.alone.keep(name, struct{}{}, delay+episodeGap)
		}
		q.streaks.forget(hostOf(u))
	}
	for _, name := range namesOf(topic, u) {
		q.alone.forget(name)
	}
}
