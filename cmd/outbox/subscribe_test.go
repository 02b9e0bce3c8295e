package main

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

func TestReceiveFromAnOutbox(t *testing.T) {
	t.Parallel()
	onEveryEngine(t, func(t *testing.T, producer *cmdtest.Shell) {
		producer.OK("", "subscribers", "--enable")
		announce(producer, "mails", 1, "m")
		announce(producer, "orders", 3, "a", "b")
		billing := newBilling(t)
		p := billing.Go("receive", "--from", sourceOf(producer, "topics=orders,refunds&name=invoices&source=/shop")+"\n")
		announce(producer, "refunds", 3, "c")
		p.Await("all are stored", func() bool { return billing.Status("ready") >= 9 })
		p.Stop()
		out := billing.OK("", "relay", "--publish", "stdout:", "--until-empty")
		inOrder(t, cmdtest.Events(t, out), 3, "a", "b", "c")
		shows(t, out, "/shop")
		hides(t, out, "mails")
		producer.Says(cli.ExitOK, "subscribers", "invoices", "orders,refunds")
	})
}

func TestSubscriberStartsAtATime(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	t.Parallel()
	producer, billing := newProducer(t), newBilling(t)
	announce(producer, "orders", 2, "old")
	execSQL(producer, "UPDATE outbox_done SET created_at = 1000000, done_at = 1000000")
	announce(producer, "orders", 2, "new")
	subscribe(billing, producer, "billing", "topics=orders", "--start", "2020-01-31T15:04:05Z")
	events := billing.Deliver()
	inOrder(t, events, 2, "new")
	inOrder(t, events, 0, "old")
}

// The producer appears step by step. Each advice names the producer, and not the consumer that OUTBOX_DSN names.
func TestSubscriberWaitsForItsProducer(t *testing.T) {
	t.Parallel()
	producer, billing := cmdtest.New(t), newBilling(t)
	billing.Env["OUTBOX_FROM"] = "file:" + fileOf(producer) + "#topics=orders"
	p := billing.Go("receive", "--http", "127.0.0.1:0")
	p.Logs("file does not exist: run `outbox migrate --dsn ")
	awaitStatus(t, "http://"+logged(p, "address")+"/readyz", http.StatusServiceUnavailable)
	if _, err := os.Stat(fileOf(producer)); err == nil {
		t.Error("the receiver has created its producer's file")
	}
	producer.OK("", "migrate", "--prefix", "shop")
	billing.RunUntilSaid("give the option prefix=shop", "receive") // the first receiver logs only one failure a minute
	producer.OK("", "migrate", "--lanes", "3")
	r := billing.RunUntilSaid("`outbox subscribers --enable --dsn ", "receive")
	paste(billing, regexp.MustCompile("outbox subscribers --enable [^`]*").FindString(r.Err))
	announce(producer, "orders", 2, "a")
	p.Await("both are stored", func() bool { return billing.Status("ready") == 2 })
	awaitStatus(t, "http://"+logged(p, "address")+"/readyz", http.StatusOK)
}

func TestSubscriberOutlastsAProducerThatIsDown(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	t.Parallel()
	address := hangsUp(t)
	host, port, _ := strings.Cut(address, ":")
	for name, dsn := range map[string]string{
		"Postgres":       "postgres://app:" + marker + "@" + address + "/shop",
		"PostgresPairs":  "host=" + host + " port=" + port + " user=app password=a#" + marker,
		"MySQL":          "mysql://app:" + marker + "@" + address + "/shop",
		"MySQLDriver":    "app:a#" + marker + "@tcp(" + address + ")/shop",
		"MySQLNoAddress": "app:" + marker + "@/shop?dial_address=" + address,
		"SQLServer":      "sqlserver://app:" + marker + "@" + address + "?database=shop",
		"Semicolons":     "server=" + host + "," + port + ";user id=app;password=" + marker,
		"Braces":         "odbc:server=" + host + ";port=" + port + ";user id=app;password={a#" + marker + "}",
		"Oracle":         "oracle://app:" + marker + "@" + address + "/shop",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			billing := newBilling(t)
			r := billing.RunUntilSaid("receiver failed", "receive", "--log-level", "debug", "--from", dsn+"#name=a&topics=orders&source=/shop")
			if r.Code != cli.ExitOK {
				t.Errorf("got %v, want exit code 0", r)
			}
			status := billing.Run(nil, "status", "--json")
			hides(t, r.Err+status.Out+status.Err, marker)
		})
	}
}

func TestSubscriberRereadsItsPassword(t *testing.T) {
	for _, engine := range []string{"postgres", "mysql"} {
		for _, server := range optin.Servers(t, engine) {
			producer, billing := onServer(t, server), newBilling(t)
			producer.OK("", "subscribers", "--enable")
			announce(producer, "orders", 2, "a")
			user := newRotating(t, server, producer.Env["OUTBOX_PREFIX"]+"_sub")
			user.alter(1)
			p := billing.Go("receive", "--from", user.dsn+"#topics=orders&prefix="+producer.Env["OUTBOX_PREFIX"])
			p.Logs("receiver failed")
			user.save(user.password(1))
			p.Await("both are stored", func() bool { return billing.Status("ready") == 2 })
			hides(t, p.Stop().Err, "hunter2")
		}
	}
}

func TestSubscriberRefusesItsOwnOutbox(t *testing.T) {
	t.Parallel()
	onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) {
		s.OK("", "subscribers", "--enable")
		from := sourceOf(s, "topics=orders")
		scheme, rest, _ := strings.Cut(from, ":")
		for _, from := range []string{from, strings.ToUpper(scheme) + ":" + rest} {
			s.Fails(cli.ExitUsage, "", []string{"receive", "--name", "billing", "--from", from}, "the consumer's own outbox")
		}
		hides(t, s.OK("", "status"), "billing") // it has not become a consumer's outbox
	})
}

// Equal table names in two databases are no reason to refuse.
func TestSubscriberWithItsProducersPrefix(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	t.Parallel()
	producer, consumer := newProducer(t), cmdtest.Migrated(t)
	announce(producer, "orders", 2, "a")
	consumer.Fails(cli.ExitUsage, "", []string{"receive", "--from", sourceOf(producer, "topics=orders")}, "give --name or --prefix")
	subscribe(consumer, producer, "billing", "topics=orders", "--name", "billing")
	inOrder(t, consumer.Deliver(), 2, "a")

	// The comparison needs no more than the subscriber's role.
	onEnginesWithUsers(t, func(t *testing.T, engine string, server *containers.Server) {
		owner := onServer(t, server)
		owner.OK("", "subscribers", "--enable")
		announce(owner, "orders", 2, "a")
		from := sourceOf(loginWith(owner, engine, "subscriber"), "topics=orders")
		owner.Fails(cli.ExitUsage, "", []string{"receive", "--from", from}, "the consumer's own outbox")

		name, u := owner.Env["OUTBOX_PREFIX"], serverURL(t, server)
		execSQL(owner, "CREATE DATABASE "+name)
		t.Cleanup(func() { execSQL(owner, "DROP DATABASE "+name) })
		u.Path = "/" + name
		consumer := cmdtest.With(t, map[string]string{"OUTBOX_DSN": u.String(), "OUTBOX_PREFIX": name})
		consumer.OK("", "migrate")
		p := consumer.Go("receive", "--from", from)
		p.Await("both are stored", func() bool { return consumer.Status("ready") == 2 })
		p.Stop()
	})
}

func TestSubscriptionMistakes(t *testing.T) {
	t.Parallel()
	s, down := newBilling(t), "postgres://app:hunter2@"+hangsUp(t)+"/shop"
	for from, want := range map[string]string{
		down:                                                 "option topics is missing",
		down + "#topics=,":                                   "option topics is missing",
		down + "#topic=orders":                               "as in #topics=orders,refunds",
		down + "#topics=a&topic_prefix=b":                    "give topics, name, prefix, schema and source",
		down + "?topics=orders":                              "after a #",
		down + "?password=x#hunter2":                         "percent-encode any other #",
		down + "#topics=a&source=%25hunter2":                 "no URI reference",
		down + "#topics=a&schema=tenant_*":                   "name one schema",
		down + "#topics=a&schema={schema}":                   "does not work in a source",
		down + "#topics=a&prefix=" + strings.Repeat("p", 99): "prefix",
		down + "#topics=a&name=" + strings.Repeat("n", 999):  "option name",
		"postgres://app:x#hunter2@h/shop#topics=a":           "dsn cannot be parsed",
		"sqlite::memory:#topics=a":                           "name a file",
		"sqlite:orders.db#topics=a&schema=s":                 "schema",
	} {
		hides(t, s.Fails(cli.ExitUsage, "", []string{"receive", "--from", from}, want), "hunter2")
	}
}

func TestShopSubscribes(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	t.Parallel()
	s, dir := cmdtest.With(t, nil), t.TempDir()
	const head = `
outboxes:
  billing: {dsn: 'sqlite:billing.db', prefix: billing, from: 'orders#topics=orders', publish: none}
  stock: {dsn: 'sqlite:stock.db', prefix: stock, from: 'sqlite:orders.db#topics=orders&source=https://shop.example/', publish: none}
`
	path := saveShop(t, dir, head+"  orders: {dsn: 'sqlite:orders.db', source: /orders, publish: 'subscribers:'}")
	at := func(name, prefix string) *cmdtest.Shell {
		return cmdtest.With(t, map[string]string{"OUTBOX_DSN": "sqlite:" + filepath.Join(dir, name+".db"), "OUTBOX_PREFIX": prefix})
	}
	orders, billing, stock := at("orders", ""), at("billing", "billing"), at("stock", "stock")
	s.OK("", "migrate", "--config", path, "--all-outboxes")
	p := s.Go("relay", "--config", path)
	p.Logs("--outbox orders`") // the advice to enable subscribers
	s.OK("", "subscribers", "--enable", "--config", path, "--outbox", "orders")
	orders.EnqueueKeys("orders", 3, "a", "b")
	p.Await("both have all", func() bool { return billing.Status("ready") == 6 && stock.Status("ready") == 6 })

	// A reload keeps the pool of a producer that only a source names.
	_, rest, _ := strings.Cut(head, "none}\n")
	saveShop(t, dir, "outboxes:\n"+rest)
	p.Logs("shop file is reloaded")
	announce(orders, "orders", 3, "c")
	p.Await("stock has the rest", func() bool { return stock.Status("ready") == 9 })
	if r := p.Stop(); r.Code != cli.ExitOK {
		t.Errorf("got %v, want exit code 0", r)
	}
	for consumer, source := range map[*cmdtest.Shell]string{billing: "/orders", stock: "https://shop.example/"} {
		out := consumer.OK("", "relay", "--publish", "stdout:", "--until-empty")
		inOrder(t, cmdtest.Events(t, out), 3, "a", "b")
		shows(t, out, source)
	}

	// The source names the topics for other commands too.
	saveShop(t, dir, strings.Replace(head, "sqlite:orders.db#topics=orders&source=https://shop.example/", "orders#topics=orders", 1)+"  orders: {dsn: 'sqlite:orders.db'}")
	s.Says(cli.ExitOK, "verify --from orders --to stock --since 1h --config "+path, "9 published: 9 handled")
}

func TestConfigCheckOfSubscribers(t *testing.T) {
	t.Parallel()
	s, dir := cmdtest.With(t, map[string]string{"FROM": "postgres://u:hunter2@db.invalid/x#topics=a", "NAME": "hunter2"}), t.TempDir()
	const head = `defaults: {dsn: 'postgres://db.invalid/x', publish: none}
outboxes:
  orders: {publish: 'subscribers:'}
  tenants: {schema: "tenant_*", prefix: t, publish: 'subscribers:'}
  reports: {dsn: 'sqlite:reports.db', publish: 'subscribers:', sleep: 1m}
  billing: {prefix: billing, from: 'orders#topics=a'}
  stock: `
	for entry, want := range map[string]string{
		"{prefix: stock, from: 'orders#topics=a,b'}":                        "",
		"{prefix: stock, from: 'tenants/tenant_1#topics=a&name=billing'}":   "",
		"{prefix: stock, from-env: FROM}":                                   "",
		"{prefix: stock, name: billing, from: 'sqlite:orders.db#topics=a'}": "",

		"{prefix: stock, from: orders}":                       ":7: orders: option topics is missing",
		"{prefix: stock, from: 'orders#topics=a&prefix=b'}":   `option "prefix" is unknown`,
		"{prefix: stock, from: 'order#topics=a'}":             `:7: the producer "order" is not in this file`,
		"{prefix: stock, from: 'stock#topics=a'}":             "its own producer",
		"{prefix: stock, from: 'billing#topics=a'}":           "billing is a consumer",
		"{prefix: stock, from: 'tenants#topics=a'}":           "is a pattern",
		"{prefix: stock, from: 'reports#topics=a'}":           "keeps it awake",
		"{prefix: stock, from: 'sqlite:reports.db#topics=a'}": "keeps it awake",
		"{prefix: stock, from-env: NAME}":                     "source is unknown",
		"{schema: stock, from: 'orders#topics=a'}":            "the consumer has no name",

		"{prefix: stock, from: 'postgres://u:hunter2@db.invalid/x'}":                ":7: postgres: option topics is missing",
		"{prefix: stock, from: 'postgres://db.invalid/x#topics=a&prefix=stock'}":    "the consumer's own outbox",
		"{prefix: stock, from: 'postgres://db.invalid/x#topics=a&schema={schema}'}": "does not work in a source",
		"{prefix: stock, from: 'orders#topics=b&name=billing'}":                     "billing and stock subscribe to one outbox under one name",
		"{prefix: stock, name: billing, from-env: FROM}":                            "under one name",
	} {
		r := s.Run(nil, "config", "check", "--config", saveShop(t, dir, head+entry))
		if (r.Code == cli.ExitOK) != (want == "") || !strings.Contains(r.Err, want) || strings.Contains(r.Out+r.Err, "hunter2") {
			t.Errorf("%s: want %q and no password, got %v", entry, want, r)
		}
	}
	s.Says(cli.ExitOK, "config check --config "+saveShop(t, dir, head+"{prefix: stock, from-env: FROM}"),
		"orders postgres - subscribers - ", "billing postgres - none orders stock postgres - none postgres")
	if files, _ := filepath.Glob(filepath.Join(dir, "*.db")); len(files) > 0 {
		t.Errorf("the check has created %v", files)
	}
}
