package main

import (
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// sendTo publishes the shell's messages to a receiver of webhooks.
func sendTo(s *cmdtest.Shell, url string) {
	s.T.Helper()
	s.Env["OUTBOX_WEBHOOK_SECRETS"] = webhookSecret
	p := s.Go("relay", "--publish", url+"#allow=127.0.0.1", "--breaker-min", "10ms", "--breaker-max", "100ms", "--retry-min", "10ms", "--retry-max", "100ms")
	defer p.Stop()
	p.Await("all are published", func() bool { return waiting(s) == 0 })
}

// logged returns the first value of an attribute in a command's log.
func logged(p *cmdtest.Running, name string) string {
	return regexp.MustCompile(name + `=(\S+)`).FindStringSubmatch(p.Err.String())[1]
}

func TestReceiveWebhooks(t *testing.T) {
	t.Parallel()
	producer, s := cmdtest.Migrated(t), cmdtest.Migrated(t)
	s.Env["OUTBOX_FROM"], s.Env["OUTBOX_WEBHOOK_SECRETS"] = "http://127.0.0.1:0/in\n", webhookSecret
	p := s.Go("receive", "--http", "127.0.0.1:0")
	p.Logs("receiver started")
	hook, base := logged(p, "listen"), "http://"+logged(p, "address")
	awaitStatus(t, base+"/readyz", http.StatusOK)
	awaitStatus(t, base+"/healthz", http.StatusOK)
	awaitStatus(t, "http://"+hook+"/other", http.StatusNotFound)
	s.Fails(cli.ExitFailed, "", []string{"receive", "--from", "http://" + hook}, "choose another address")

	producer.EnqueueKeys("orders", 3, "a", "b")
	sendTo(producer, "http://"+hook+"/in")
	producer.OK("", "replay", "--key", "a")
	sendTo(producer, "http://"+hook+"/in")
	await.Text(t, metricsOf(t, base), `outcome="duplicate"} 3`)
	if r := p.Stop(); r.Code != cli.ExitOK || !strings.Contains(r.Err, "stored=6 duplicates=3") || !strings.Contains(r.Err, "--inbox-retention") {
		t.Errorf("want exit code 0, the counts and how to purge the inbox, got %v", r)
	}
	inOrder(t, s.Deliver(), 3, "a", "b")
}

func TestReceivePlainOverTLS(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(nil) // only for its certificate and client
	server.Close()
	cert := server.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	file := cmdtest.File(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}))+
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	s := cmdtest.Migrated(t)
	p := s.Go("receive", "--from", "https://127.0.0.1:0#unsigned=true&topic=pay&cert="+file+"&key="+file,
		"--id-header", "X-Id", "--key-header", "X-Customer", "--type-header", "X-Kind")
	p.Logs("listen=")
	for range 2 {
		p.Await("an accepted request", func() bool {
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+logged(p, "listen")+"/any", strings.NewReader("{}"))
			request.Header = http.Header{"X-Id": {"1"}, "X-Customer": {"ann"}, "X-Kind": {"paid"}}
			response, err := server.Client().Do(request)
			return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusNoContent
		})
	}
	if got := s.Deliver(); len(got) != 1 || got[0].Topic != "pay" || got[0].Subject != "ann" || got[0].Type != "paid" {
		t.Errorf("got %+v, want one event with topic pay, key ann and type paid", got)
	}
}

// In binary mode, each header of a message is a header of the request. Go's server takes only 500 by default.
func TestReceiveManyHeaders(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	p := s.Go("receive", "--from", "http://127.0.0.1:0#unsigned=true&binary=true")
	p.Logs("receiver started")
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+logged(p, "listen"), strings.NewReader("{}"))
	request.Header = http.Header{"Ce-Specversion": {"1.0"}, "Ce-Id": {"1"}, "Webhook-Id": {"1"}, "Ce-Source": {"/shop"}, "Ce-Type": {"paid"}}
	for i := range 2000 {
		request.Header.Set("Ce-H"+strconv.Itoa(i), "v")
	}
	p.Await("the receiver takes requests", func() bool {
		request.Body, _ = request.GetBody()
		response, err := http.DefaultClient.Do(request)
		if err != nil || response.Body.Close() != nil || response.StatusCode == http.StatusServiceUnavailable {
			return false
		}
		if response.StatusCode != http.StatusNoContent {
			t.Errorf("the receiver answered %s, want 204", response.Status)
		}
		return true
	})
}

func TestReceiveMistakes(t *testing.T) {
	t.Parallel()
	s, from := cmdtest.Migrated(t), "nats://app:hunter2@"+hangsUp(t)+"?stream=S"
	for line, want := range map[string]string{
		"receive":                "set OUTBOX_FROM",
		"receive --from " + from: "give --name or --prefix",
		"receive --from " + from + " --prefix outbox":          "give --name or --prefix",
		"receive --from " + from + " --name a --max-payload 1": "at least 1024",
		"receive --config shop.yaml":                           "outbox relay --config",
		"relay --from " + from:                                 "outbox receive --from",
	} {
		s.Says(cli.ExitUsage, line, want)
	}
	s.Says(cli.ExitFailed, "receive --prefix billing --from "+from, "outbox migrate")

	p := s.Go("receive", "--from", from, "--name", "billing", "--http", "127.0.0.1:0")
	p.Logs("receiver failed")
	base := "http://" + logged(p, "address")
	awaitStatus(t, base+"/readyz", http.StatusServiceUnavailable)
	awaitStatus(t, base+"/healthz", http.StatusOK)
	if r := p.Stop(); r.Code != cli.ExitOK || strings.Contains(r.Err, "hunter2") {
		t.Errorf("want exit code 0 and no password in the log, got %v", r)
	}
}

// A service on this machine is refused with the option to add, and that option is enough.
func TestRelayToLocalhost(t *testing.T) {
	t.Parallel()
	var got atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { got.Add(1) }))
	defer service.Close()
	s, url := cmdtest.Migrated(t), strings.Replace(service.URL, "127.0.0.1", "localhost", 1)
	s.EnqueueKeys("orders", 2, "a")
	s.RunUntilSaid("#allow=127.0.0.1", "relay", "--publish", url, "--retry-min", "1ms")
	p := s.Go("relay", "--publish", url+"#allow=127.0.0.1")
	p.Await("both calls", func() bool { return got.Load() == 2 })
}

func TestShopReceives(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	t.Parallel()
	s, dir, producer := cmdtest.With(t, map[string]string{"OUTBOX_WEBHOOK_SECRETS": webhookSecret}), t.TempDir(), cmdtest.Migrated(t)
	hook := "http://127.0.0.1:" + strconv.Itoa(freeport.For(t))
	cmdtest.WriteFile(t, filepath.Join(dir, "from"), hook+"/old")
	const head = `
defaults: {dsn: 'sqlite:a.db', publish: 'discard:'}
outboxes:
  go: {prefix: go, publish: none}
  late: {dsn: 'sqlite:late.db', from: 'http://127.0.0.1:0', publish: none}
`
	path := saveShop(t, dir, head+"  billing: {prefix: billing, from-file: from, publish: 'file:out.ndjson'}")
	s.OK("", "migrate", "--config", path, "--outbox", "go", "--outbox", "billing")
	s.OK(`{"topic":"orders","type":"placed"}`, "enqueue", "--config", path, "--outbox", "go")
	base, log, stop := serving(t, s, "--config", path, "--http", "127.0.0.1:0")
	metrics := metricsOf(t, base)

	// One entry's database is missing, and the other works meanwhile.
	await.Text(t, log.String, "receiver has not started")
	awaitStatus(t, base+"/readyz?outbox=late", http.StatusServiceUnavailable)
	awaitStatus(t, base+"/readyz?outbox=billing", http.StatusOK)
	producer.EnqueueKeys("orders", 3, "a")
	sendTo(producer, hook+"/old")
	await.Text(t, metrics, `outbox="billing",outcome="stored"} 3`)
	s.OK("", "migrate", "--config", path, "--outbox", "late")

	cmdtest.WriteFile(t, filepath.Join(dir, "from"), hook+"/new")
	await.Text(t, metrics, `outbox="billing",outcome="stored"} 0`)
	producer.EnqueueKeys("orders", 3, "b")
	sendTo(producer, hook+"/new")
	published := func() string { return cmdtest.ReadFile(t, filepath.Join(dir, "out.ndjson")) }
	await.Text(t, func() string { return strconv.Itoa(strings.Count(published(), "\n")) }, "6")
	inOrder(t, cmdtest.Events(t, published()), 3, "a", "b")
	awaitStatus(t, base+"/readyz?outbox=late", http.StatusOK)

	saveShop(t, dir, head)
	await.Text(t, func() string {
		if text := metrics(); !strings.Contains(text, `outbox="billing"`) {
			return text
		}
		return "the series of a removed entry remain"
	}, `outbox="late"`)
	awaitStatus(t, base+"/readyz", http.StatusOK)
	stop()
	if n := cmdtest.With(t, map[string]string{"OUTBOX_DSN": "sqlite:" + filepath.Join(dir, "a.db"), "OUTBOX_PREFIX": "go"}).Status("ready"); n != 1 {
		t.Errorf("the entry without a publisher has %d ready messages, want 1", n)
	}
	s.Says(cli.ExitUsage, "relay --until-empty --config "+path, "no entry has a publisher")
}

func TestConfigCheckOfReceivers(t *testing.T) {
	t.Parallel()
	s, dir := cmdtest.With(t, map[string]string{"OUTBOX_WEBHOOK_SECRETS": webhookSecret}), t.TempDir()
	const head = `defaults: {dsn: 'postgres://db.invalid/x', publish: 'discard:'}
x-a: &k {from: 'kafka://u:hunter2@k.invalid?topics=a,b', publish: none}
outboxes: `
	for entries, want := range map[string]string{
		"{a: {<<: *k, prefix: a}, b: {<<: *k, prefix: b}}":                                                             "",
		"{a: {<<: *k, prefix: a}, b: {publish: none, prefix: b, from: 'kafka://k.invalid?topics=c&group=a'}}":          "",
		"{a: {publish: none, schema: t*}, b: {schema: t1}, c: {publish: none, prefix: c, sleep: 1m}, d: {from: none}}": "",

		"{a: {<<: *k}}":                              "the consumer has no name",
		"{a: {<<: *k, name: a, schema: t*}}":         "does not work with a pattern",
		"{a: {<<: *k, name: a, sleep: 1m}}":          "sleep: 0",
		"{a: {<<: *k, prefix: a}, b: {sleep: 1m}}":   "a receiver keeps it awake",
		"{a: {<<: *k, name: a, max-payload: 1}}":     "at least 1024",
		"{a: {<<: *k, name: a, from-env: UNSET}}":    "UNSET is empty",
		"{a: {from: 'redis://r.invalid?streams=a'}}": "give it its own publish, or publish: none",

		"{a: {<<: *k, prefix: a}, b: {<<: *k, prefix: b, name: a}}":                                           "share a group",
		"{a: {<<: *k, prefix: a}, b: {publish: none, prefix: b, from: 'kafka://k.invalid?topics=b&group=a'}}": "share a group",
		"{a: {publish: none, from: 'http://:81/a'}, b: {publish: none, prefix: b, from: 'http://[::1]:81'}}":  "its own port",

		"{a: &q {publish: none, from: 'amqp://q.invalid?queue=q'}, b: {<<: *q, prefix: b}}": "share a group",

		"{a: &o {dsn: 'oracle://u:p@127.0.0.1:1/x', schema: t*}, b: {<<: *o, schema: T1, publish: none}}": "a covers its tables",

		"{a: {<<: *k, prefix: a}, b: {prefix: a}}":                        "b covers its tables",
		"{a: {schema: t*}, b: {schema: t1, publish: none}}":               "a covers its tables",
		"{a: {schema: t*}, b: {schema: t1*, publish: none}}":              "a covers its tables",
		"{a: {publish: 'postgres://db.invalid/x'}}":                       "the outbox itself",
		"{a: {schema: t*, publish: 'postgres://db.invalid/x#schema=t1'}}": "the outbox itself",
	} {
		r := s.Run(nil, "config", "check", "--config", saveShop(t, dir, head+entries))
		if (r.Code == cli.ExitOK) != (want == "") || !strings.Contains(r.Err, want) || strings.Contains(r.Out+r.Err, "hunter2") {
			t.Errorf("%s: want %q and no password, got %v", entries, want, r)
		}
	}
	s.Says(cli.ExitOK, "config check --config "+saveShop(t, dir, head+"{a: {<<: *k, prefix: a}, b: {}}"), "PUBLISHER FROM a postgres - none kafka b postgres - discard -")
}
