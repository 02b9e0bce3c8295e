package webhook

import (
	"net/url"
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
	mu    sync.Mutex
	hosts memo[*streak]
}

// A streak lists the URLs of a host that have asked for a delay since it last gave another answer.
//
// After a rest, they let the other URLs go first. Otherwise the same few could cause rest after rest, and a healthy URL
// would never get a request. Once one of them is asked again, all have had their turn, and a new streak begins.
type streak struct {
	urls, topics map[string]bool
	yieldUntil   time.Time
}

// has looks for the topic too, because a signed URL may differ at each attempt.
func (s *streak) has(topic string, u *url.URL) bool { return s.topics[topic] || s.urls[u.String()] }

// ask notes that a topic's URL has asked for a delay. It returns how long the host must rest, or 0.
func (q *quotas) ask(topic string, u *url.URL, delay time.Duration) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	e, ok := q.hosts.get(hostOf(u))
	s := e.value
	if ok && s.has(topic, u) && time.Now().Before(s.yieldUntil) {
		return 0 // the request began before the rest
	}
	if !ok || s.has(topic, u) {
		s = &streak{urls: map[string]bool{}, topics: map[string]bool{}}
	}
	s.urls[u.String()] = true
	s.topics[topic] = true
	q.hosts.keep(hostOf(u), s, episodeGap)
	if len(s.urls)%restAfter != 0 {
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
	e, ok := q.hosts.get(hostOf(u))
	if !ok || !e.value.has(topic, u) {
		return 0
	}
	return time.Until(e.value.yieldUntil)
}

// forget ends the streak of u's host.
func (q *quotas) forget(u *url.URL) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.hosts.forget(hostOf(u))
}
