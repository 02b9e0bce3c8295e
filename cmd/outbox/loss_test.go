package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestLossShowsUntilItIsAcknowledged(t *testing.T) {
	t.Parallel()
	s := cmdtest.New(t)
	s.OK("", "migrate", "--prefix", "billing")
	box, err := outbox.New(openDB(t, s.Env["OUTBOX_DSN"]), sqlite.New(), outbox.Config{Prefix: "billing"})
	if err != nil {
		t.Fatal(err)
	}
	uitest.Receive(t, box, "one", uitest.Source{Loss: &receive.Loss{ID: "1", Topic: "orders", Messages: 80, Reason: "trimmed"}})

	s.Says(cli.ExitOK, "status --prefix billing", "LOST", "80 lost: trimmed")
	s.Says(cli.ExitOK, "status --prefix billing --json", `"losses"`, `"messages": 80`)
	finding := s.Says(cli.ExitFinding, "health --prefix billing", "80 lost: trimmed")
	s.OK("", strings.Fields(regexp.MustCompile("`outbox (discard .*)`").FindStringSubmatch(finding)[1])...)
	s.Says(cli.ExitOK, "health --prefix billing", "healthy")
	s.Says(cli.ExitOK, "audit --prefix billing", "discard")
}

func TestOutboxSendsOrReceives(t *testing.T) {
	t.Parallel()
	const from = "http://127.0.0.1:0#unsigned=true"
	producer, consumer := cmdtest.Migrated(t), cmdtest.Migrated(t)
	producer.EnqueueKeys("invoices", 1, "a")
	producer.Fails(cli.ExitUsage, "", []string{"receive", "--name", "billing", "--from", from}, "a producer enqueues", "--prefix")

	p := consumer.Go("receive", "--name", "billing", "--from", from)
	p.Logs("has the default prefix")
	p.Logs("receiver started")
	p.Stop()
	consumer.Fails(cli.ExitFailed, `{"topic":"invoices","type":"sent"}`, []string{"enqueue"}, "incoming messages of the consumer billing")
}
