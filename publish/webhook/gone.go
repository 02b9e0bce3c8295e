package webhook

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

var errGone = errors.New("endpoint answered 410 Gone")

// gone holds the URLs that are paused after a 410.
//
// Its errors do not use RetryAfter. The relay would store that delay with the messages, and
// they would keep waiting after a restart or a change of the URL.
type gone struct {
	pause time.Duration

	mu    sync.Mutex
	until map[string]time.Time
}

// stop pauses u and returns the error for its messages.
func (g *gone) stop(u *url.URL) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(g.until, func(_ string, until time.Time) bool { return now.After(until) })
	g.until[u.String()] = now.Add(g.pause)
	return stopped(now.Add(g.pause))
}

// check returns an error if u is paused.
func (g *gone) check(u *url.URL) error {
	if g.pause == 0 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if until := g.until[u.String()]; time.Now().Before(until) {
		return stopped(until)
	}
	return nil
}

func stopped(until time.Time) error {
	return relay.Backpressure(fmt.Errorf("%w, so its messages wait until %s: give another url, or restart the relay once the endpoint is back",
		errGone, until.UTC().Format(time.RFC3339)))
}

// Resume ends the pause of the topic's URL that a 410 response started; see Config.GonePause. The
// relay's next try reaches the endpoint again.
func (p *Publisher) Resume(topic string) {
	u, err := p.endpoint(topic)
	if err != nil {
		return
	}
	p.gone.mu.Lock()
	defer p.gone.mu.Unlock()
	delete(p.gone.until, u.String())
}
