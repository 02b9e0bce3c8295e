package webhook_test

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// A picky host stalls on the payload "slow". Any other payload is the time of its enqueue.
type picky struct {
	*service
	stall   time.Duration // after which it answers 504
	healthy time.Duration // after which it answers the others
	cured   atomic.Bool   // it stalls no more

	mu    sync.Mutex
	waits []time.Duration // of the healthy messages, until their requests
	tried map[string]bool // the ids of the messages whose first request has ended
}

func newPicky(t *testing.T, stall, healthy time.Duration) *picky {
	t.Helper()
	h := &picky{stall: stall, healthy: healthy, tried: map[string]bool{}}
	h.service = newService(t, func(r *http.Request) (*http.Response, error) {
		defer h.noteTried(r.Header.Get("Webhook-Id"))
		body, _ := io.ReadAll(r.Body)
		if bytes.Equal(body, []byte("slow")) && !h.cured.Load() {
			return answerAfter(r, h.stall, http.StatusGatewayTimeout, nil)
		}
		enqueued, _ := time.Parse(time.RFC3339Nano, string(body))
		h.mu.Lock()
		h.waits = append(h.waits, time.Since(enqueued))
		h.mu.Unlock()
		return answerAfter(r, h.healthy, http.StatusOK, nil)
	})
	return h
}

func (h *picky) noteTried(id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tried[id] = true
}

func (h *picky) countTried() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.tried)
}

// start runs a relay with a new publisher.
func (h *picky) start(countTimeouts bool, cfg relay.Config) (stop func()) {
	return h.run(openFunc(h.t, byName, webhook.Config{Transport: h.service, Mode: webhook.Binary, CountTimeouts: countTimeouts}), cfg)
}

func (h *picky) sendSlow(n int) {
	for range n {
		h.enqueue(outbox.Message{Topic: "a.test/", Payload: []byte("slow")})
	}
}

// sendHealthy enqueues a message every two seconds.
func (h *picky) sendHealthy(n int) {
	for range n {
		h.enqueue(outbox.Message{Topic: "a.test/", Payload: []byte(time.Now().Format(time.RFC3339Nano))})
		time.Sleep(2 * time.Second)
	}
}

// sendRarely enqueues a healthy message every eight seconds. The slow messages then fail often enough to keep the slow
// window small. If it doubled and shrank again, their requests could briefly hold all its slots.
func (h *picky) sendRarely(n int) {
	for range n {
		h.sendHealthy(1)
		time.Sleep(6 * time.Second)
	}
}

// expect checks the messages that the host has accepted since the last call.
func (h *picky) expect(when string, n int, longest time.Duration) {
	h.t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.waits) != n {
		h.t.Errorf("%s: %d healthy messages arrived, want %d", when, len(h.waits), n)
	}
	for _, wait := range h.waits {
		if wait > longest {
			h.t.Errorf("%s: a healthy message waited %v, want at most %v", when, wait, longest)
			break
		}
	}
	h.waits = nil
}

const (
	onePoll = 1250 * time.Millisecond
	anyWait = time.Duration(math.MaxInt64)
)

// Until its first request, a slow message competes with the healthy ones, and chance decides who gets a slot.
// After that, it delays none of them.
func TestStalledMessagesLeaveRoom(t *testing.T) {
	level.Long(t, "measures the waits beside stalled requests")
	for _, c := range []struct{ stall, healthy time.Duration }{
		{time.Hour, 20 * time.Millisecond},
		{8 * time.Second, 20 * time.Millisecond},
		{time.Hour, 1500 * time.Millisecond}, // the healthy messages need the slow slots too
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			withEveryConstructor(t, func(t *testing.T, open opener) {
				h := newPicky(t, c.stall, c.healthy)
				h.run(open(webhook.Config{Transport: h.service, Mode: webhook.Binary}))
				for range 5 {
					h.sendSlow(4)
					h.sendHealthy(2)
				}
				healthy := 10
				for h.countTried() < 20+healthy {
					if healthy == 85 {
						t.Fatalf("after ten minutes, only %d of %d messages have had a request", h.countTried(), 20+healthy)
					}
					h.sendRarely(1)
					healthy++
				}
				h.expect("while the slow messages are found", healthy, anyWait)
				h.sendRarely(30)
				h.expect("later", 30, onePoll)
			})
		})
	}
}

// A new process does not know which retries will stall.
func TestRetriesLeaveRoomAfterARestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		h := newPicky(t, time.Hour, 20*time.Millisecond)
		stop := h.start(false, relay.Config{})
		h.sendSlow(100)
		time.Sleep(time.Minute)
		stop()
		h.start(false, relay.Config{})
		h.sendHealthy(40)
		h.expect("after the restart", 40, onePoll+time.Second)
	})
}

func TestCountTimeouts(t *testing.T) {
	for counts, dead := range map[bool]int{false: 0, true: 20} {
		bubble.Test(t, func(t *testing.T) {
			h := newPicky(t, time.Hour, 20*time.Millisecond)
			h.mayDie = true
			h.start(counts, relay.Config{MaxAttempts: 3})
			h.sendSlow(20)
			for range 60 { // successes keep the breaker closed, so the slow messages compete for the slots
				h.sendHealthy(1)
				time.Sleep(13 * time.Second)
			}
			deaths := h.deaths()
			if len(deaths) != dead {
				t.Errorf("CountTimeouts = %v: %d dead letters, want %d", counts, len(deaths), dead)
			}
			// A message's first timeout is free if it has waited for a slot.
			if n := h.count("a.test") - 60; counts && n > 20*(1+3) {
				t.Errorf("the slow messages had %d requests, want at most four each", n)
			}
			for _, err := range deaths {
				secretFree(t, err)
				if !strings.Contains(err.Error(), "the publish took longer than its timeout, 10s") {
					t.Fatalf("a dead letter's error is %q, want it to name the timeout", err)
				}
			}
			h.cured.Store(true)
			time.Sleep(time.Minute)
			h.expect("after the cure", 60+20-dead, anyWait)
		})
	}
}
