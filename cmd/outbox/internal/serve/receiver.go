package serve

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/receive"
)

// runReceiver runs r until ctx ends, and meanwhile serves the source's endpoint, if it has one. It
// fails only at the start.
func runReceiver(ctx context.Context, r *receive.Receiver, source *broker.Source, log *slog.Logger) error {
	e := source.Endpoint
	if e == nil {
		return r.Run(ctx, source.Source)
	}
	l, err := listen(context.WithoutCancel(ctx), "from", e.Address)
	if err != nil {
		return err
	}
	log.InfoContext(ctx, "webhooks are received", "listen", l.Addr().String())
	if e.TLS != nil {
		l = tls.NewListener(l, e.TLS)
	}
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			if e.Path != "" && request.URL.Path != e.Path {
				http.NotFound(w, request)
				return
			}
			e.Handler.ServeHTTP(w, request)
		}),
		ReadHeaderTimeout: 5 * time.Second, ReadTimeout: time.Minute, IdleTimeout: 2 * time.Minute,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),

		MaxHeaderValueCount: 10_000, // in binary mode, a message of the default size can have some 2,000 headers
	}
	go func() {
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("webhooks are not received any more", "error", err)
		}
	}()
	defer func() {
		// Let the answers for stored messages get out. A sender repeats any other request.
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_, _, _ = server.Shutdown(grace), server.Close(), l.Close()
	}()
	return r.Run(ctx, source.Source)
}

// probedReceiver is a receiver as the probes see it.
type probedReceiver struct {
	*receive.Receiver
	outbox *outbox.Outbox

	mu     sync.Mutex
	paused bool // the whole outbox is paused
	next   time.Time
}

// unready says why r takes no messages, or returns "". r may be nil.
// Unlike a consumer, r may have no relay, so a full backlog counts too.
func (r *probedReceiver) unready(ctx context.Context) string {
	if r == nil {
		return "the receiver has not started: see the log"
	}
	if err := r.Ready(ctx); err != nil {
		return err.Error()
	}
	if r.State().Full {
		paused := r.loadPaused(ctx)
		if !paused {
			return "the backlog is at its limit: run a relay on this outbox, or raise max-backlog"
		}
	}
	return ""
}

// loadPaused reports whether the whole outbox is paused. It asks the database as seldom as [readiness.Database] does.
func (r *probedReceiver) loadPaused(ctx context.Context) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !time.Now().Before(r.next) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readiness.CheckTimeout)
		defer cancel()
		controls, _ := r.outbox.Controls(ctx) // without an answer, the full backlog counts
		r.paused = statusreport.Controls{List: controls}.PausedAll()
		r.next = time.Now().Add(readiness.CheckEvery)
	}
	return r.paused
}
