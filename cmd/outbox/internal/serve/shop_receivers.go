package serve

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/shopfile"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/telemetry"
)

// An intake runs the receiver of a shop file's entry.
type intake struct {
	entry    *shopfile.Served
	stop     context.CancelFunc
	done     chan struct{}
	receiver atomic.Pointer[probedReceiver] // nil until the outbox is ready
}

// receiveFor makes the running receivers those of list. It returns once the others have stopped, so that their
// pools can be closed and their addresses used again.
func (r *shopFleet) receiveFor(ctx context.Context, list []*shopfile.Served) {
	var leaving []*intake
	for name, found := range r.intakes.Range {
		if in := found.(*intake); !slices.Contains(list, in.entry) {
			in.stop()
			r.intakes.Delete(name)
			leaving = append(leaving, in)
		}
	}
	for _, in := range leaving {
		<-in.done
	}
	for _, e := range list {
		if _, runs := r.intakes.Load(e.Name); runs || e.Source == nil {
			continue
		}
		running, stop := context.WithCancel(ctx)
		in := &intake{entry: e, stop: stop, done: make(chan struct{})}
		r.intakes.Store(e.Name, in)
		r.beside.Go(func() {
			defer close(in.done)
			defer stop()
			r.keepReceiving(running, in)
		})
	}
}

// keepReceiving starts the receiver as soon as it can, and runs it until ctx ends.
func (r *shopFleet) keepReceiving(ctx context.Context, in *intake) {
	log := r.logger.With("outbox", in.entry.Name)
	if in.entry.Publisher == nil {
		log.InfoContext(ctx, broker.PurgeAdvice)
	}
	var logged string
	for try := 1; ; try++ {
		err := r.receive(ctx, in, log)
		if ctx.Err() != nil {
			return
		}
		if err.Error() != logged {
			logged = err.Error()
			log.ErrorContext(ctx, "receiver has not started, will be tried again", "error", err)
		}
		backoff.Sleep(ctx, backoff.Ceiling(try, time.Second, 5*time.Second))
	}
}

// receive runs a new receiver, and returns nil only if ctx has ended.
func (r *shopFleet) receive(ctx context.Context, in *intake, log *slog.Logger) error {
	e := in.entry
	call, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	o, err := e.Server.Open(call, e.Tables)
	if err != nil {
		return err
	}
	source, err := e.Source.For(call, o)
	if err != nil {
		return err
	}
	cfg := e.Receive
	cfg.Owner, cfg.Logger = r.Relay.Owner, advising(log, shell.Place{Flags: shell.InShop(r.ShopFile, e.Name)})
	receiver, err := receive.New(o.Outbox, cfg)
	if err != nil {
		return err
	}
	defer o.OnWake(func() { r.shop.Wake(e.Name) })()
	if r.site != nil {
		registry := prometheus.NewRegistry()
		provider, err := meterProvider(registry, exporter.WithoutTargetInfo())
		if err == nil {
			_, err = telemetry.WatchReceiver(receiver, telemetry.Config{Outbox: e.Name, MeterProvider: provider}) // it ends with the registry
		}
		if err != nil {
			return err
		}
		r.site.more.Store(registry, nil)
		defer r.site.more.Delete(registry)
	}
	in.receiver.Store(&probedReceiver{Receiver: receiver, outbox: o.Outbox})
	return runReceiver(ctx, receiver, source, log)
}
