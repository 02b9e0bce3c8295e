package serve

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.yaml.in/yaml/v3"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/telemetry"
)

const deploy = "../../../../deploy"

// alert is a rule of deploy/prometheus/rules.yml.
type alert struct {
	Alert, Expr string
	Annotations map[string]string
}

func alerts(t *testing.T) []alert {
	t.Helper()
	var file struct{ Groups []struct{ Rules []alert } }
	if err := yaml.Unmarshal([]byte(cmdtest.ReadFile(t, filepath.Join(deploy, "prometheus", "rules.yml"))), &file); err != nil {
		t.Fatal(err)
	}
	var all []alert
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	if len(all) == 0 {
		t.Fatal("there are no alerts")
	}
	return all
}

// queries returns the dashboard's expressions.
func queries(t *testing.T) []string {
	t.Helper()
	var file struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(cmdtest.ReadFile(t, filepath.Join(deploy, "grafana", "outbox.json"))), &file); err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, p := range file.Panels {
		for _, target := range p.Targets {
			all = append(all, target.Expr)
		}
	}
	if len(all) == 0 {
		t.Fatal("there are no queries")
	}
	return all
}

// Every alert links to an existing section of the runbook.
func TestAlertsHaveRunbook(t *testing.T) {
	var sections []string
	for _, m := range regexp.MustCompile(`(?m)^## (\w+)$`).FindAllStringSubmatch(cmdtest.ReadFile(t, deploy+"/../docs/runbook.md"), -1) {
		sections = append(sections, m[1])
	}
	var names []string
	for _, a := range alerts(t) {
		names = append(names, a.Alert)
		if !slices.Contains(sections, a.Alert) {
			t.Errorf("docs/runbook.md lacks the section %s", a.Alert)
		}
		if want := "https://github.com/outbox-suite/outbox/blob/main/docs/runbook.md#" + strings.ToLower(a.Alert); a.Annotations["runbook_url"] != want {
			t.Errorf("%s: the runbook's URL is %q, want %q", a.Alert, a.Annotations["runbook_url"], want)
		}
		if a.Annotations["summary"] == "" || a.Annotations["description"] == "" {
			t.Errorf("%s lacks a summary or a description", a.Alert)
		}
	}
	for _, s := range sections {
		if strings.HasPrefix(s, "Outbox") && !slices.Contains(names, s) {
			t.Errorf("docs/runbook.md has a section %s, but no alert has that name", s)
		}
	}
}

// TestRules checks the alerts and runs their tests with promtool.
func TestRules(t *testing.T) {
	level.Long(t, "runs promtool")
	promtool := need.Program(t, "promtool")
	for _, args := range [][]string{{"check", "rules", "rules.yml"}, {"test", "rules", "rules_test.yml"}} {
		cmd := exec.CommandContext(t.Context(), promtool, args...)
		cmd.Dir = filepath.Join(deploy, "prometheus")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
}

var (
	metricName = regexp.MustCompile(`\b(?:outbox|messaging)_\w+`)
	selector   = regexp.MustCompile(`\b((?:outbox|messaging)_\w+)\{([^}]*)\}`)
	matcher    = regexp.MustCompile(`(\w+)\s*(?:=|!=|=~|!~)\s*"([^"]*)"`)
	grouping   = regexp.MustCompile(`\b(?:by|on|without)\s*\(([^)]*)\)`)
)

// A relay under load exports every metric, label and label value that the alerts and the
// dashboard use.
func TestMetricsOfRulesAndDashboard(t *testing.T) {
	exported := exportUnderLoad(t)
	// Prometheus and the dashboard add these labels, and a shop adds the label outbox.
	added := []string{"job", "instance", "le", "outbox"}

	expressions := queries(t)
	for _, a := range alerts(t) {
		expressions = append(expressions, a.Expr)
	}
	for _, expr := range expressions {
		grouped := grouping.FindAllStringSubmatch(expr, -1)
		bare := grouping.ReplaceAllString(expr, "")
		names := metricName.FindAllString(matcher.ReplaceAllString(bare, ""), -1)
		if len(names) == 0 {
			t.Errorf("%s: names no metric", expr)
		}
		of := map[string]bool{}
		for _, name := range names {
			series, ok := exported[name]
			if !ok {
				t.Errorf("%s: %s is not exported", expr, name)
				continue
			}
			for label := range series {
				of[label] = true
			}
		}
		for _, m := range selector.FindAllStringSubmatch(bare, -1) {
			for _, l := range matcher.FindAllStringSubmatch(m[2], -1) {
				values, ok := exported[m[1]][l[1]]
				if slices.Contains(added, l[1]) {
					continue
				}
				for value := range strings.SplitSeq(l[2], "|") {
					if !ok || value != "" && !slices.Contains(values, value) {
						t.Errorf("%s: %s has no %s=%q, only %q", expr, m[1], l[1], value, values)
					}
				}
			}
		}
		for _, g := range grouped {
			for label := range strings.SplitSeq(g[1], ",") {
				if label = strings.TrimSpace(label); !of[label] && !slices.Contains(added, label) {
					t.Errorf("%s: none of its metrics has the label %s", expr, label)
				}
			}
		}
	}
}

// exportUnderLoad returns the label values of all metrics. Meanwhile a relay delivers, fails,
// retries and gives up, and a consumer sees a message twice.
func exportUnderLoad(t *testing.T) map[string]map[string][]string {
	t.Helper()
	ob := outboxtest.New(t, outbox.Config{})
	operator := uitest.Operator(t, ob, "")
	if err := errors.Join(operator.Pause(t.Context(), outbox.Scope{Topic: "idle"}, 0), operator.Pace(t.Context(), outbox.Scope{Topic: "idle"}, 5)); err != nil {
		t.Fatal(err)
	}
	uitest.Subscribe(t, ob, "mail", 0, "orders")
	s, f := testSite(t.Context(), t, ob)
	observer := f.observer
	consume(t, ob, s)
	watchConsumer(t, s)
	if _, err := telemetry.WatchShop(func() []shop.Status { return []shop.Status{{Name: "orders"}} }, telemetry.Config{MeterProvider: s.provider}); err != nil {
		t.Fatal(err)
	}
	if err := new(tailGauges).export(s.provider); err != nil { // as relay --tail does
		t.Fatal(err)
	}

	var messages []outbox.Message
	for i := range 400 {
		key := string(rune('a' + i%20))
		topic := []string{"orders", "slow", "away", "poison"}[i%4]
		messages = append(messages, outbox.Message{Topic: topic, Key: topic + key, Type: "order.placed", Payload: []byte("{}")})
	}
	r, err := relay.New(ob, moodyBroker{}, relay.Config{
		Observer: observer, PublishTimeout: 50 * time.Millisecond, RetryMin: time.Millisecond, RetryMax: 2 * time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	uitest.Put(t, ob, messages...)
	// Simulate events that a healthy database never causes.
	observer.Observe(relay.Erred{Op: "poll", Err: errors.New("no")})
	// Whether a topic pauses by itself depends on the order of the calls.
	observer.Observe(relay.BreakerOpened{Topic: "paused", Err: errors.New("no")})
	want := []string{
		`outbox_relay_messages_total{outcome="published"} 100`, `outbox_messages{`,
		`destination="away"`, `topic="_OTHER"`, `error_type="unavailable"`, `error_type="timeout"`, `outcome="dead"`, `outcome="retry"`,
	}
	text := await.Text(t, func() string { _, body := ask(t, s, "/metrics"); return body }, want...)
	stop()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	decoder := expfmt.NewDecoder(strings.NewReader(text+"\n"), expfmt.NewFormat(expfmt.TypeTextPlain))
	exported := map[string]map[string][]string{}
	for {
		var family dto.MetricFamily
		if err := decoder.Decode(&family); errors.Is(err, io.EOF) {
			return exported
		} else if err != nil {
			t.Fatal(err)
		}
		name := family.GetName()
		labels := map[string][]string{}
		for _, m := range family.GetMetric() {
			for _, l := range m.GetLabel() {
				labels[l.GetName()] = append(labels[l.GetName()], l.GetValue())
			}
		}
		exported[name] = labels
		if family.GetMetric()[0].GetHistogram() != nil {
			exported[name+"_bucket"] = labels
		}
	}
}

// moodyBroker accepts orders and fails every other topic.
type moodyBroker struct{}

func (moodyBroker) Destination(topic string) string { return topic }

func (moodyBroker) Publish(ctx context.Context, messages []relay.Message) []error {
	errs := make([]error, len(messages))
	for i, m := range messages {
		switch m.Topic {
		case "slow":
			<-ctx.Done()
			errs[i] = ctx.Err()
		case "away":
			errs[i] = relay.Unavailable(errors.New("no connection"))
		case "poison":
			errs[i] = relay.Permanent(errors.New("refused"))
		}
	}
	return errs
}

// consume delivers a message twice to an inbox that uses the site's metrics.
func consume(t *testing.T, ob *outbox.Outbox, s *site) {
	t.Helper()
	plain, err := inbox.New(sqlite.New(), inbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	in, err := telemetry.NewInbox(plain, telemetry.Config{MeterProvider: s.provider})
	if err != nil {
		t.Fatal(err)
	}
	err = ob.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := in.Record(ctx, tx, "billing", "m1")
		_, again := in.Record(ctx, tx, "billing", "m1")
		return errors.Join(err, again)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// OpenTelemetry merges all series beyond 2,000, unless that limit is off.
func TestSeriesHaveNoLimit(t *testing.T) {
	s, _ := testSite(t.Context(), t, outboxtest.New(t, outbox.Config{}))
	counter, err := s.provider.Meter("test").Int64Counter("many")
	if err != nil {
		t.Fatal(err)
	}
	const want = 2500
	for i := range want {
		counter.Add(t.Context(), 1, metric.WithAttributes(attribute.Int("n", i)))
	}
	if _, text := ask(t, s, "/metrics"); strings.Count(text, "many_total{n=") != want {
		t.Errorf("got %d series, want %d: pass WithCardinalityLimit(0) to the provider", strings.Count(text, "many_total{n="), want)
	}
}
