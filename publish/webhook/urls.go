package webhook

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

const (
	// ambiguousFor is how long ambiguous answers hold back the endpoint. After that, each one costs its
	// message an attempt instead, so that a few refused messages cannot hold up all others.
	ambiguousFor = 30 * time.Second
	// episodeGap is how long a URL must give no ambiguous answer for its episode to end.
	episodeGap = 10 * time.Minute
)

// urls remembers the answers that concern one URL, and not its whole host.
type urls struct {
	gonePause    time.Duration
	longestDelay time.Duration // that a Retry-After can cause
	single       bool          // the publisher has only one URL, so its answers concern the whole host

	gone     memo[struct{}]  // paused by a 410
	limited  memo[struct{}]  // paused by a 429
	episodes memo[time.Time] // when a series of ambiguous answers began
}

// localError is a failure that says nothing about the host's other URLs.
type localError struct{ error }

func (e localError) Unwrap() error { return e.error }

func isLocal(err error) bool { return errors.As(err, new(localError)) }

// mayBeOverload reports whether err is a 429 without Retry-After. The host may then have too many requests at once.
func mayBeOverload(err error) bool {
	return errors.Is(err, statusError(http.StatusTooManyRequests)) && relay.AskedDelay(err) == 0
}

// check returns an error if u is paused.
func (s *urls) check(u *url.URL) error {
	key := u.String()
	if pause, ok := s.gone.get(key); ok {
		return goneUntil(pause.until)
	}
	if pause, ok := s.limited.get(key); ok {
		return localError{delayed(time.Until(pause.until))}
	}
	return nil
}

// record notes an answer of u, the URL of a topic, and returns the message's result.
func (s *urls) record(topic string, u *url.URL, answer *http.Response) error {
	err := verdict(answer, s.longestDelay)
	status := answer.StatusCode
	switch {
	case status < 300, status >= 500:
		return err
	case status == http.StatusGone && s.gonePause > 0:
		s.gone.keep(u.String(), struct{}{}, s.gonePause)
		return goneUntil(time.Now().Add(s.gonePause))
	case s.single:
		return s.judge("", err)
	case status == http.StatusTooManyRequests && relay.AskedDelay(err) > 0:
		s.limited.keep(u.String(), struct{}{}, relay.AskedDelay(err))
		return localError{relay.Backpressure(err)} // the relay then delays only this topic
	default:
		// A signed query may differ at each attempt. The topic tells apart the URLs that differ only in their query.
		return localError{s.judge(u.Host+u.Path+" "+topic, err)}
	}
}

// judge turns an ambiguous answer into an ordinary failure once the episode that key names has lasted ambiguousFor.
func (s *urls) judge(key string, err error) error {
	answer, ok := errors.AsType[ambiguousError](err)
	if !ok {
		return err
	}
	began := time.Now()
	if episode, ok := s.episodes.get(key); ok {
		began = episode.value
	}
	s.episodes.keep(key, began, episodeGap)
	if time.Since(began) < ambiguousFor {
		return err
	}
	return answer
}

// goneUntil returns the error for the messages of a URL that a 410 has paused. It does not use RetryAfter. The relay would
// store that delay with the messages, and they would keep waiting after a restart or a change of the URL.
func goneUntil(end time.Time) error {
	err := fmt.Errorf("%w, so its messages wait until %s: give another url, or restart the relay once the endpoint is back",
		statusError(http.StatusGone), end.UTC().Format(time.RFC3339))
	return localError{relay.Backpressure(err)}
}

// Resume ends the pause of the topic's URL that a 410 response started; see Config.GonePause. The
// relay's next try reaches the endpoint again.
func (p *Publisher) Resume(topic string) {
	if u, err := p.endpoint(topic); err == nil {
		p.urls.gone.forget(u.String())
	}
}
