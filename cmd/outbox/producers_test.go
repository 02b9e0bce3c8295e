package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

const unsignedHook = "http://127.0.0.1:0#unsigned=true"

func TestReceiverStartsWithoutItsProducers(t *testing.T) {
	t.Parallel()
	s, missing := newBilling(t), filepath.Join(t.TempDir(), "none.db")
	p := s.Go("receive", "--from", unsignedHook, "--producer", silentDSN(t)+"#topics=orders", "--producer", "sqlite:"+missing+"#topics=mails")
	p.Logs("receiver started")
	hides(t, p.Stop().Err, "hunter2")

	file := cmdtest.File(t, fmt.Sprintf(`
outboxes:
  billing: {dsn: %q, prefix: billing, from: %q, producers: {orders: [orders], mails: [mails]}}
  orders: {dsn: %q, publish: none}
  mails: {dsn: %q, publish: none}
`, s.Env["OUTBOX_DSN"], unsignedHook, silentDSN(t), "sqlite:"+missing))
	p = cmdtest.With(t, nil).Go("relay", "--config", file)
	p.Logs("receiver started")
	hides(t, p.Stop().Err, "hunter2")
	if _, err := os.Stat(missing); err == nil {
		t.Error("the receiver has created its producer's file")
	}
}

func TestProducerMistakes(t *testing.T) {
	t.Parallel()
	s := newBilling(t)
	down := "postgres://app:hunter2@" + hangsUp(t) + "/shop"
	for producer, want := range map[string]string{
		down:                    "option topics is missing",
		down + "#topics=,":      "option topics is missing",
		down + "#topic=orders":  "what follows the # is wrong",
		down + "?topics=orders": "after a #",
		down + "#topics=a&prefix=" + strings.Repeat("p", 99): "prefix",
		"orders":                        "no scheme",
		optionsOf(s) + "&topics=orders": "the consumer's own outbox",
	} {
		hides(t, s.Fails(cli.ExitUsage, "", []string{"receive", "--from", unsignedHook, "--producer", producer}, "producer: ", want), "hunter2")
	}
	s.Env["OUTBOX_PRODUCER"] = down
	s.Says(cli.ExitUsage, "receive --from "+unsignedHook, "option topics is missing")
}

func TestConfigCheckOfProducers(t *testing.T) {
	t.Parallel()
	s, dir := cmdtest.With(t, nil), t.TempDir()
	const file = `defaults: {dsn: 'postgres://db.invalid/x', publish: 'discard:'}
outboxes:
  orders: {schema: shop}
  tenants: {schema: "tenant_*"}
  billing:
    prefix: billing
    publish: none
    from: 'kafka://k.invalid?topics=orders'
    `
	for setting, want := range map[string]string{
		"producers: {orders: [a, b], tenants/tenant_1: [a]}": "",
		"producers:\n      orders:\n        - a":             "",

		"producers:":                            ":9: producers names none",
		"producers: orders":                     ":9: expected lines of the form `producer: [topic, topic]`",
		"producers: [orders]":                   ":9: expected lines",
		"producers: {orders}":                   "needs a list of topics",
		"producers: {orders: a}":                "needs a list of topics",
		"producers: {orders: []}":               "needs a list of topics",
		"producers: {orders: ['']}":             "is no name",
		"producers: {orders: [[a]]}":            "is no name",
		"producers: {orders: [a], orders: [b]}": "give it once",
		"producers:\n      order: [a]":          `:10: the producer "order" is not in this file`,
		"producers: {billing: [a]}":             "its own producer",
		"producers: {tenants: [a]}":             "is a pattern",
		"producers: {tenants/other: [a]}":       "is a pattern",
		"producers: {'tenants/tenant_*': [a]}":  "is a pattern",
		"producers: {orders/shop: [a]}":         "is no pattern",
		"producer: orders":                      `did you mean "producers"`,

		"name: b\n  go: {prefix: go, publish: none, producers: {orders: [a]}}": "producers needs from",
	} {
		r := s.Run(nil, "config", "check", "--config", saveShop(t, dir, file+setting))
		if (r.Code == cli.ExitOK) != (want == "") || !strings.Contains(r.Err, want) {
			t.Errorf("%s: want %q, got %v", setting, want, r)
		}
	}
	s.Says(cli.ExitUsage, "config check --config "+saveShop(t, dir, "defaults: {producers: {a: [a]}}\noutboxes: {a: {dsn: 'sqlite:a.db', publish: none}}"), "cannot be a default")
}
