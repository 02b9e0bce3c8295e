package shopfile

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestSchemaInPrefix(t *testing.T) {
	t.Parallel()
	r := &Loader{P: &cli.Process{Getenv: func(string) string { return "" }}, Flags: &relayflags.Flags{ShopFile: cmdtest.File(t, `
defaults: {dsn: 'postgres://db.invalid/x', publish: 'kafka://k.invalid?prefix=app.{schema}.', source: '/t/{schema}'}
outboxes: {tenants: {schema: t*}, own: {schema: own}}`)}}
	defer r.CloseUnused(nil)
	list, err := r.Load()
	if err != nil {
		t.Fatal(err)
	}
	e := list[0]
	if len(r.clients) != 1 || e.client.url != "kafka://k.invalid?prefix=app." || e.Relay.Prefix != "{schema}." || e.Relay.Source != "/t/{schema}" {
		t.Errorf("got %d clients, URL %s, prefix %s, source %s; want one client, with {schema} only in prefix and source", len(r.clients), e.client.url, e.Relay.Prefix, e.Relay.Source)
	}
	if got := broker.Telemetry(e.publishOf("t1")).Destination("orders"); got != "app.t1.orders" {
		t.Errorf("spans name the destination %s, want app.t1.orders", got)
	}
}

func TestNames(t *testing.T) {
	t.Parallel()
	for name, valid := range map[string]bool{"a": true, "a.b-c_1": true, strings.Repeat("é", 64): true, strings.Repeat("a", 65): false, "_a": false, "a b": false} {
		r := &Loader{P: &cli.Process{Getenv: func(string) string { return "" }}, Flags: &relayflags.Flags{ShopFile: cmdtest.File(t,
			"outboxes: {"+name+": {dsn: 'postgres://db.invalid/x', publish: 'discard:'}}")}}
		_, err := r.Load()
		r.CloseUnused(nil)
		if valid != (err == nil) || err != nil && !strings.Contains(err.Error(), "cannot be a name") {
			t.Errorf("the name %q gives the error %v; valid is %v", name, err, valid)
		}
	}
}

func TestReceiverPurgesInbox(t *testing.T) {
	t.Parallel()
	r := &Loader{P: &cli.Process{Getenv: func(string) string { return "" }}, Flags: &relayflags.Flags{ShopFile: cmdtest.File(t, `
defaults: {dsn: 'postgres://db.invalid/x', from: 'kafka://k.invalid?topics=a', publish: 'discard:'}
outboxes: {a: {prefix: a}, b: {prefix: b, inbox-retention: 0}, c: {prefix: c, from: none, publish: 'discard:'}}`)}}
	defer r.CloseUnused(nil)
	list, err := r.Load()
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []time.Duration{control.StoredInboxRetention, 0, 0} {
		if got := list[i].Relay.InboxRetention; got != want {
			t.Errorf("%s keeps ids for %v, want %v", list[i].Name, got, want)
		}
	}
}

func TestOracleUserNamesTheSchema(t *testing.T) {
	t.Parallel()
	for entry, want := range map[string]string{
		"dsn: 'oracle://T1:p@db.invalid:1/x'":                       "would both serve",
		"dsn: 'oracle://app:p@db.invalid:1/x?proxy+client+name=t1'": "would both serve",
		"dsn: 'oracle://t1:p@db.invalid:1/x', publish: none":        "covers its tables",
		"dsn: 'oracle://app:p@db.invalid:1/x'":                      "<nil>",
		"dsn: 'oracle://t1:p@db.invalid:1/y'":                       "<nil>",
		"dsn: 'oracle://t1:p@db.invalid:1/x', schema: app":          "<nil>",
		"dsn: 'oracle://t1:p@db.invalid:1/x?proxy+client+name=app'": "<nil>",
		"dsn: 'oracle://t1%5Bapp%5D:p@db.invalid:1/x'":              "<nil>",
		"dsn: 'oracle://t1:p@db.invalid:1/x?dba+privilege=sysdba'":  "<nil>",
	} {
		r := &Loader{P: &cli.Process{Getenv: func(string) string { return "" }}, Flags: &relayflags.Flags{ShopFile: cmdtest.File(t, `
defaults: {publish: 'discard:'}
outboxes: {tenants: {dsn: 'oracle://relay:p@db.invalid:1/x', schema: t*}, own: {`+entry+`}}`)}}
		_, err := r.Load()
		r.CloseUnused(nil)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", entry, err, want)
		}
	}
}

func TestSchemasAreNotGuessed(t *testing.T) {
	t.Parallel()
	const (
		oracle    = "dsn: 'oracle://app:p@127.0.0.1:1/x', "
		sqlserver = "dsn: 'sqlserver://app:p@127.0.0.1:1?database=x', "
		receiver  = "from: 'nats://127.0.0.1:1?stream=s', name: a, publish: none"
	)
	for entries, want := range map[string]string{
		"a: {" + oracle + receiver + "}, b: {" + oracle + "schema: app}":        "<nil>",
		"a: {" + oracle + "schema: app, " + receiver + "}, b: {" + oracle + "}": "<nil>",
		"a: {" + oracle + receiver + "}, b: {" + oracle + "}":                   "covers its tables",
		"a: {" + oracle + "schema: 't[1]', " + receiver + "}":                   "<nil>",
		"a: {" + sqlserver + "schema: '[sales]', " + receiver + "}":             "<nil>",
		"a: {" + sqlserver + "schema: 't*', " + receiver + "}":                  "does not work with a pattern",
	} {
		file := cmdtest.File(t, "defaults: {publish: 'discard:'}\noutboxes: {"+entries+"}")
		r := &Loader{P: &cli.Process{Getenv: func(string) string { return "" }}, Flags: &relayflags.Flags{ShopFile: file}}
		_, err := r.Load()
		r.CloseUnused(nil)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", entries, err, want)
		}
	}
}

// A consumer gets its producer's settings, and restarts when they change.
func TestProducersFollowAReload(t *testing.T) {
	t.Parallel()
	text := `
outboxes:
  billing: {dsn: 'postgres://db.invalid/b', prefix: billing, from: 'kafka://k.invalid?topics=a', producers: {tenants/t1: [orders]}}
  tenants: {dsn: 'postgres://db.invalid/x', schema: t*, prefix: one, workers: 2, publish: 'kafka://k.invalid?prefix=app.{schema}.', source: '/t/{schema}'}`
	file := cmdtest.File(t, text)
	r := &Loader{P: &cli.Process{Getenv: func(string) string { return "" }}, Flags: &relayflags.Flags{ShopFile: file}}
	defer r.CloseUnused(nil)
	load := func() *Served {
		t.Helper()
		list, err := r.Load()
		if err != nil {
			t.Fatal(err)
		}
		r.Served = list
		return list[0]
	}
	billing := load()
	from := billing.Receive.Producers[0]
	if got, want := fmt.Sprintln(from.Outbox.Tables().Schema, from.Outbox.Tables().Prefix, from.Topics, from.TopicPrefix, from.Source), "t1 one [orders] app.t1. /t/t1\n"; got != want {
		t.Errorf("the producer is %q, want %q", got, want)
	}
	for _, c := range []struct {
		old, new string
		restarts bool
	}{
		{"workers: 2", "workers: 3", false},
		{"[orders]", "[orders, refunds]", true},
		{"db.invalid/x", "db.invalid/y", true},
		{"prefix: one", "prefix: two", true},
		{"app.", "shop.", true},
		{"/t/", "/u/", true},
	} {
		text = strings.Replace(text, c.old, c.new, 1)
		cmdtest.WriteFile(t, file, text)
		before := billing
		if billing = load(); (billing != before) != c.restarts {
			t.Errorf("with %s, the consumer restarts: %t, want %t", c.new, billing != before, c.restarts)
		}
	}
}

// A subscriber restarts when its producer's entry changes, and the loader closes the pools that no source reads any more.
func TestSubscriptionsFollowAReload(t *testing.T) {
	t.Parallel()
	text := `
outboxes:
  billing: {dsn: 'postgres://db.invalid/b', prefix: billing, from: 'tenants/t1#topics=orders'}
  tenants: {dsn: 'postgres://db.invalid/x', schema: t*, prefix: one, workers: 2, publish: 'subscribers:', source: '/t/{schema}'}`
	file := cmdtest.File(t, text)
	r := &Loader{P: &cli.Process{Getenv: func(string) string { return "" }}, Flags: &relayflags.Flags{ShopFile: file}}
	defer r.CloseUnused(nil)
	load := func() *Served {
		t.Helper()
		list, err := r.Load()
		if err != nil {
			t.Fatal(err)
		}
		r.Served = list
		r.CloseUnused(list)
		return list[0]
	}
	billing := load()
	from := billing.Source.Subscription
	if got, want := fmt.Sprintln(from.Tables.Schema, from.Tables.Prefix, from.Topics, from.Source), "t1 one [orders] /t/t1\n"; got != want {
		t.Errorf("the producer is %q, want %q", got, want)
	}
	for _, c := range []struct {
		old, new string
		restarts bool
		pools    int
	}{
		{"workers: 2", "workers: 3", false, 2},
		{"db.invalid/x", "db.invalid/y", true, 2},
		{"prefix: one", "prefix: two", true, 2},
		{"/t/", "/u/", true, 2},
		{"tenants/t1", "mysql://db.invalid/z", true, 3},
		{"workers: 3", "workers: 4", false, 3},
		{"mysql://db.invalid/z", "tenants/t2", true, 2},
	} {
		text = strings.Replace(text, c.old, c.new, 1)
		cmdtest.WriteFile(t, file, text)
		before := billing
		if billing = load(); (billing != before) != c.restarts || len(r.pools) != c.pools {
			t.Errorf("with %s, the consumer restarts: %t, with %d pools; want %t and %d", c.new, billing != before, len(r.pools), c.restarts, c.pools)
		}
	}
}

// The options of a DSN are no part of the paths in it.
func TestPathsBeforeOptions(t *testing.T) {
	t.Parallel()
	const options = "#topics=a&source=https://shop.example/"
	for from, want := range map[string]string{
		"sqlite:orders.db":                 "orders.db",
		"postgres://h/x?password_file=pw":  "pw",
		"host=h dbname=x password_file=pw": "pw'",
	} {
		entries, err := Read(cmdtest.File(t, "outboxes: {a: {from: '"+from+options+"'}}"))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := entries[0].url(nil, "from"); err != nil || got == from+options || !strings.HasSuffix(got, want+options) {
			t.Errorf("%s: got %q and %v, want an absolute path and the same options", from, got, err)
		}
	}
}
