package serve

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
	"github.com/outbox-suite/outbox/telemetry"
	"github.com/outbox-suite/outbox/ui"
)

// memberView holds the site's state for one outbox. It has its own metrics registry, so that its
// series disappear when the outbox is removed.
type memberView struct {
	pulse    *pulse
	progress *readiness.Progress
	login    *readiness.Login
	registry *prometheus.Registry
	counts   counts // used only by shopFleet.watch
}

// Observe implements [relay.Observer].
func (v *memberView) Observe(e relay.Event) {
	v.pulse.Observe(e)
	if settled, ok := e.(relay.Settled); ok && settled.Published > 0 {
		v.login.Confirm()
	}
}

// unready is like [relay.Relay.Ready], but sends no statement.
func (v *memberView) unready() string { return problemOf(cmp.Or(v.login.Err(), v.progress.Err())) }

func (r *shopFleet) measure(s *site) (err error) {
	s.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "outbox_config_refused", Help: "Whether the shop file is wrong, so that the relay runs on an earlier one: 1 or 0.",
	}, func() float64 { return map[bool]float64{true: 1}[r.refused.Load()] }))
	s.unwatch, err = telemetry.WatchShop(r.shop.Status, telemetry.Config{MeterProvider: s.provider})
	return err
}

// page returns the operator's page, which queries the database only while someone views it. Metrics
// send no queries, and probes only for a receiver that is full.
func (r *shopFleet) page(ctx context.Context, cfg ui.Config) (page webPage, err error) {
	if r.ShopFile != "" {
		page, r.closePage, err = shopPage(ctx, r.p, r.ShopFile, cfg)
		return page, err
	}
	only := []ui.Member{{Name: r.file.Served[0].Name, Engine: r.only.Engine.Name, Outbox: r.only.Outbox, Flags: r.only.PageFlags()}}
	page, err = ui.NewShop(func(context.Context) []ui.Member { return only }, cfg)
	return page, cli.Usage(err)
}

// watch passes the shop's latest counts to each outbox's view, until ctx ends.
func (r *shopFleet) watch(ctx context.Context) {
	for backoff.Sleep(ctx, readiness.LookEvery) {
		for _, s := range r.shop.Status() {
			if found, ok := r.views.Load(s.Name); ok {
				view := found.(*memberView)
				view.progress.Saw(view.counts.look(s.Stats))
			}
		}
	}
}

// stuck ignores a database that is down, since a restart would not help.
func (r *shopFleet) stuck() string {
	for name, view := range r.views.Range {
		if problem := view.(*memberView).pulse.stuck(true); problem != "" {
			return name.(string) + ": " + problem
		}
	}
	return ""
}

// unready says why the named outbox is not delivering or not receiving. For an empty name, it returns "" if at least
// one outbox works. Errors stay in the log, since they may name servers and users.
func (r *shopFleet) unready(ctx context.Context, name string) (problem string) {
	problems := make(map[string]string)
	for name, in := range r.intakes.Range {
		problems[name.(string)] = in.(*intake).receiver.Load().unready(ctx)
	}
	outboxes := r.shop.Status()
	if len(outboxes) == 0 && len(problems) == 0 {
		return "the shop has not started"
	}
	for _, s := range outboxes {
		if name == "" && errors.Is(s.Err, shop.ErrNoMatch) {
			continue
		}
		failure := "it is not served: see the relay's log"
		if view, ok := r.views.Load(s.Name); ok && s.Err == nil {
			failure = view.(*memberView).unready()
		}
		problems[s.Name] = cmp.Or(failure, problems[s.Name])
	}
	if name != "" {
		problem = "no outbox has this name"
	}
	for _, each := range slices.Sorted(maps.Keys(problems)) {
		switch {
		case name != "" && name != each && !strings.HasPrefix(each, name+"/"): // a pattern's name covers its outboxes
		case problems[each] == "":
			return ""
		default:
			problem = each + ": " + problems[each]
		}
	}
	return problem
}

// attach gives an outbox its metrics, spans, probes and tail, until ctx ends.
func (r *shopFleet) attach(ctx context.Context, m *shop.Member, flags *relayflags.Flags, server database.Server, publish string, login *readiness.Login) relay.Observer {
	view := &memberView{pulse: newPulse(flags.Relay), progress: readiness.Of(m), login: login, registry: prometheus.NewRegistry()}
	var gauges *tailGauges
	if flags.Tail {
		gauges = new(tailGauges)
		r.beside.Go(func() { r.readLog(ctx, m, flags.Target, server, gauges) })
	}
	if r.site == nil && r.traces == nil {
		return nil
	}
	metrics, err := view.measure(ctx, m, r.telemetry(publish), gauges)
	if err != nil {
		r.logger.Error("outbox has no metrics", "outbox", m.Name(), "error", err)
		return nil
	}
	if r.site != nil {
		r.views.Store(m.Name(), view)
		r.site.more.Store(view.registry, nil)
		context.AfterFunc(ctx, func() {
			r.site.more.Delete(view.registry)
			r.views.CompareAndDelete(m.Name(), view)
		})
	}
	return relay.Observers(view, metrics)
}

// measure puts the metrics of m into the view's registry. gauges may be nil.
func (v *memberView) measure(ctx context.Context, m *shop.Member, cfg telemetry.Config, gauges *tailGauges) (_ relay.Observer, err error) {
	if gauges != nil {
		named, err := meterProvider(prometheus.WrapRegistererWith(prometheus.Labels{"outbox": m.Name()}, v.registry), exporter.WithoutTargetInfo())
		if err == nil {
			err = gauges.export(named)
		}
		if err != nil {
			return nil, err
		}
	}
	cfg.MeterProvider, err = meterProvider(v.registry, exporter.WithoutTargetInfo())
	if err != nil {
		return nil, err
	}
	return telemetry.Attach(ctx, m, cfg)
}
