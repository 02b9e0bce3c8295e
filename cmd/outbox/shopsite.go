package main

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
	"github.com/outbox-suite/outbox/telemetry"
	"github.com/outbox-suite/outbox/ui"
)

// memberView is what the site keeps for one outbox. A registry of its own lets its series
// disappear with it.
type memberView struct {
	pulse    *pulse
	registry *prometheus.Registry
	counts   counts // only the site's watch uses it
}

// serve starts the shop's HTTP site. Only the page sends statements.
func (r *shopRun) serve(ctx context.Context) (closeSite func(), err error) {
	if r.site, err = newBareSite(r.logger); err != nil { //nolint:contextcheck // it does no I/O
		return nil, err
	}
	if r.site.unwatch, err = telemetry.WatchShop(r.shop.Status, telemetry.Config{MeterProvider: r.site.provider}); err != nil {
		return nil, err
	}
	r.site.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "outbox_config_refused", Help: "Whether the shop file is wrong, so that the relay runs on an earlier one: 1 or 0.",
	}, func() float64 { return map[bool]float64{true: 1}[r.refused.Load()] }))
	r.site.mux.HandleFunc("GET /healthz", r.alive)
	r.site.mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, req *http.Request) {
		if ctx.Err() != nil {
			answer(w, "the relay is stopping")
			return
		}
		answer(w, r.unready(req.URL.Query().Get("outbox")))
	})
	r.site.mux.HandleFunc("POST /wake", func(w http.ResponseWriter, req *http.Request) {
		if name := req.URL.Query().Get("outbox"); !r.shop.Wake(name) && name != "" {
			http.Error(w, "no outbox has this name", http.StatusNotFound)
			return
		}
		answer(w, "")
	})
	page, closePage, err := r.page(ctx)
	if err != nil {
		return nil, err
	}
	if r.mayShow(page.Acts(), r.logger) {
		r.site.mux.HandleFunc("/", func(w http.ResponseWriter, req *http.Request) {
			if page.ServeHTTP(w, req); req.Method == http.MethodPost {
				r.shop.Wake("") // an action may have made messages due
			}
		})
	}
	l, err := listen(ctx, "http", r.http)
	if err != nil {
		closePage()
		return nil, err
	}
	r.site.watch(r.look) //nolint:contextcheck // it ends with the site
	r.site.serve(l, r.logger)
	return func() { //nolint:contextcheck // runs after the relay has ended
		r.site.close()
		closePage()
	}, nil
}

// page returns the operator's page, which reads only while somebody looks.
func (r *shopRun) page(ctx context.Context) (page *ui.Shop, closePage func(), err error) {
	cfg, err := new(uiAccess).config(r.p)
	if err != nil {
		return nil, nil, err
	}
	cfg.Path, cfg.Log = "/", r.logger
	if r.config != "" {
		return shopPage(ctx, r.p, r.config, cfg)
	}
	o, err := r.target.inspect(ctx, r.p)
	if err != nil {
		return nil, nil, err
	}
	o.DB().SetMaxIdleConns(0) // so that the database can sleep
	only := []ui.Member{{Name: r.served[0].Name, Engine: o.engine.name, Outbox: o.Outbox}}
	page, err = ui.NewShop(func(context.Context) []ui.Member { return only }, cfg)
	return page, o.close, asUsage(err)
}

// look tells each outbox's pulse what the shop has counted.
func (r *shopRun) look(context.Context) {
	for _, s := range r.shop.Status() {
		if found, ok := r.views.Load(s.Name); ok {
			view := found.(*memberView)
			view.pulse.saw(view.counts.look(s.Stats))
		}
	}
}

// alive fails if a relay is stuck. A restart would not help a database that is down.
func (r *shopRun) alive(w http.ResponseWriter, _ *http.Request) {
	for name, view := range r.views.Range {
		if problem := view.(*memberView).pulse.stuck(true); problem != "" {
			answer(w, name.(string)+": "+problem)
			return
		}
	}
	answer(w, "")
}

// unready says why the named outbox is not delivering, or returns "". Without a name, one
// outbox that delivers is enough. Errors stay in the log, since they may name servers and users.
func (r *shopRun) unready(name string) (problem string) {
	if name != "" {
		problem = "no outbox has this name"
	}
	for _, s := range r.shop.Status() {
		if name != "" && name != s.Name || name == "" && errors.Is(s.Err, shop.ErrNoMatch) {
			continue
		}
		problem = "it is not served: see the relay's log"
		if view, ok := r.views.Load(s.Name); ok && s.Err == nil {
			if problem = view.(*memberView).pulse.failure(); problem == "" {
				return ""
			}
		}
		problem = s.Name + ": " + problem
	}
	return problem
}

// attach gives an outbox its metrics, spans, probes and tail, until ctx ends.
func (r *shopRun) attach(ctx context.Context, m *shop.Member, flags *relayRun, server shopServer, publish string) relay.Observer {
	waits := func(err error) bool { return server.engine.dialect().Classify(err) == dialect.Conflict }
	view := &memberView{pulse: newPulse(flags.patience(), waits), registry: prometheus.NewRegistry()}
	var gauges *tailGauges
	if flags.tail {
		gauges = new(tailGauges)
		r.beside.Go(func() { r.tail(ctx, m, flags.target, server, gauges) })
	}
	if r.site == nil && r.traces == nil {
		return nil
	}
	cfg := telemetryOf(publish)
	if cfg.TracerProvider = r.traces; r.topics != "" {
		cfg.Topics = strings.Split(r.topics, ",")
	}
	metrics, err := view.measure(ctx, m, cfg, gauges)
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
	return relay.Observers(view.pulse, metrics)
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
	if cfg.MeterProvider, err = meterProvider(v.registry, exporter.WithoutTargetInfo()); err != nil {
		return nil, err
	}
	return telemetry.Attach(ctx, m, cfg)
}
