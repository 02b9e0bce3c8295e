package command

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/harness/bench/baseline"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/standin/ora"
	"github.com/outbox-suite/outbox/internal/testing/standin/tds"
	"github.com/outbox-suite/outbox/oracle"
)

func postgresFor(t *testing.T, standIn string) string {
	t.Helper()
	servers := strings.Fields(os.Getenv("OUTBOX_TEST_POSTGRES_DSN"))
	if len(servers) == 0 {
		need.Missing(t, standIn, "name a superuser of PostgreSQL 15 or newer in OUTBOX_TEST_POSTGRES_DSN")
	}
	return servers[0]
}

func sqlserverStandIn(t *testing.T) (dsn string) {
	t.Helper()
	server, err := tds.Start(t.Context(), postgresFor(t, "sqlserver-standin"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close(context.Background()) })
	return server.DSN()
}

// oracleStandIn returns the DSN of an ordinary user.
func oracleStandIn(t *testing.T) (dsn string) {
	t.Helper()
	server, err := ora.Start(t.Context(), postgresFor(t, "oracle-standin"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close(context.Background()) })
	admin, err := oracle.Open(server.DSN())
	if err != nil {
		t.Fatal(err)
	}
	user := "U" + rand.Text()
	exec := func(format string) {
		if _, err := admin.ExecContext(context.Background(), fmt.Sprintf(format, user)); err != nil {
			t.Error(err)
		}
	}
	exec("CREATE USER %q IDENTIFIED BY secret")
	exec("GRANT CREATE SESSION, CREATE TABLE TO %q")
	t.Cleanup(func() {
		exec("DROP USER %q CASCADE")
		_ = admin.Close()
	})
	return dsns.WithUser(server.DSN(), user, "secret")
}

// onStandIns runs a test on an empty database of each stand-in.
func onStandIns(t *testing.T, test func(t *testing.T, s *cmdtest.Shell)) {
	for name, start := range map[string]func(*testing.T) string{"sqlserver": sqlserverStandIn, "oracle": oracleStandIn} {
		t.Run(name, func(t *testing.T) { test(t, cmdtest.With(t, map[string]string{"OUTBOX_DSN": start(t)})) })
	}
}

func TestOtherOutboxesAreNamed(t *testing.T) {
	level.Long(t, "runs on the stand-ins")
	onStandIns(t, func(t *testing.T, s *cmdtest.Shell) {
		s.OK("", "migrate", "--prefix", "billing")
		s.Says(1, "status", `this database has the outbox "billing": give --prefix billing`)
		s.OK("", "migrate", "--prefix", "E-Mail")
		s.Says(0, "status --prefix billing", `"E-Mail"; to see it`)
		s.Says(0, "health --prefix E-Mail", `"billing"; to see it`)
	})
}

func TestEnqueueNamesTheDuplicate(t *testing.T) {
	level.Long(t, "runs on the stand-ins")
	const (
		fresh = `{"topic":"a","type":"t"}` + "\n"
		known = `{"topic":"a","type":"t","id":"0190b1a2-0000-7000-8000-000000000001"}` + "\n"
	)
	onStandIns(t, func(t *testing.T, s *cmdtest.Shell) {
		s.OK("", "migrate")
		s.OK(known, "enqueue")
		s.Fails(1, fresh+known+fresh, []string{"enqueue"}, "line 2", "is enqueued already")
		if n := s.Status("ready"); n != 1 {
			t.Errorf("%d messages are ready, want 1", n)
		}
	})
}

func TestDemoOnStandIns(t *testing.T) {
	level.Long(t, "runs on the stand-ins")
	onStandIns(t, func(t *testing.T, s *cmdtest.Shell) { s.Says(0, "demo --dsn env --orders 20", "every promise held") })
}

func TestConformanceCutsOnStandIns(t *testing.T) {
	level.Long(t, "runs on the stand-ins")
	onStandIns(t, func(t *testing.T, s *cmdtest.Shell) {
		s.Says(0, "conformance --short --scenario ^Relay/HalfOpenConnection$", "1 passed, 0 failed, 0 skipped")
	})
}

func TestBenchOnStandIns(t *testing.T) {
	level.Long(t, "runs every measure")
	onStandIns(t, func(t *testing.T, s *cmdtest.Shell) {
		for _, row := range measure(s) {
			if row.Baseline == nil {
				t.Errorf("%s, %s: the row has no baseline", row.Measure, row.Case)
			}
		}
		if said := s.Says(1, "status"); strings.Contains(said, "bench_") {
			t.Errorf("tables are left: %s", said)
		}
	})
}

// A fill of 500 messages has more arguments than SQL Server takes in one request.
func TestBaselineSplitsLargeInserts(t *testing.T) {
	level.Long(t, "runs on the stand-in")
	d, db, err := database.Reopen(sqlserverStandIn(t))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	base, err := baseline.Of(t.Context(), d.Name(), db)
	if err != nil {
		t.Fatal(err)
	}
	loop := &trial.Loop{Dialect: d, Base: base, Tables: baseline.Tables{Loop: "l1", Business: "b1"}, Begin: trial.PoolOf(db.BeginTx), Batch: 300}
	if err := loop.Tables.Create(t.Context(), db, base); err != nil {
		t.Fatal(err)
	}
	messages := trial.NewSource(outbox.Message{Topic: "a", Key: "k", Type: "t"}, 1, 200).Messages(0, 500)
	if err := loop.Send(t.Context(), messages...); err != nil {
		t.Fatal(err)
	}
	for _, want := range []int{300, 200, 0} {
		if n, err := loop.Turn(t.Context(), trial.NewBroker(0)); n != want || err != nil {
			t.Errorf("a turn marked %d messages (%v), want %d", n, err, want)
		}
	}
}

// The test binary has no go:debug line.
func TestNegativeSerialNumber(t *testing.T) {
	dsn := strings.Replace(sqlserverStandIn(t), "encrypt=disable", "trustservercertificate=true", 1)
	s := cmdtest.With(t, map[string]string{"OUTBOX_DSN": dsn})
	s.Says(1, "status", "outbox migrate")
	s.Env["GODEBUG"] = "x509negativeserial=0"
	s.Says(1, "status", "negative")
}
