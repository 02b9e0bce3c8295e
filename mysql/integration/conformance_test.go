package integration_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/costtest"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/gate"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/movetest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/mysql"
)

func TestConformance(t *testing.T) {
	level.Gate(t, "runs the conformance suite")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		if server.Engine == "mysql" {
			level.LongScenarios(t, "tests one feature, and the gate runs it on MariaDB", gate.Features...)
		}
		enginetest.Conformance(t, target(t, server.DSN, server))
	})
}

// TestWasteIsFound checks that the cost scenarios fail on a store that reads too many rows.
func TestWasteIsFound(t *testing.T) {
	level.Long(t, "runs scenarios on broken stores")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		costtest.Run(t, target(t, server.DSN, server), quote)
	})
}

// newest runs test on the newest server of an engine. The suite is slow, so one engine runs it
// with odd names and the other with odd options. MariaDB 10.11 adds latin1.
func newest(t *testing.T, engine string, test func(t *testing.T, server *containers.Server)) {
	t.Helper()
	t.Run(engine, func(t *testing.T) {
		servers := optin.Servers(t, engine)
		server := servers[len(servers)-1]
		t.Run(server.Version, func(t *testing.T) { test(t, server) })
	})
}

// TestConformanceOddNames runs the suite where every name must be quoted.
func TestConformanceOddNames(t *testing.T) {
	level.Long(t, "repeats scenarios of the conformance suite")
	newest(t, "mariadb", func(t *testing.T, server *containers.Server) {
		odd := target(t, server.DSN, server)
		odd.Place = func(ctx context.Context, own *conformance.Target, suffix string) (func(context.Context) error, error) {
			own.Schema, own.Prefix = `Odd "x" `+suffix, "order"
			return func(ctx context.Context) error { return run(ctx, server.DSN, "DROP DATABASE "+quote(own.Schema)) },
				run(ctx, server.DSN, "CREATE DATABASE "+quote(own.Schema))
		}
		enginetest.OtherNames(t, odd)
	})
}

// TestConformanceOddOptions runs the suite with the least favourable session and driver
// settings.
func TestConformanceOddOptions(t *testing.T) {
	level.Long(t, "repeats scenarios of the conformance suite")
	newest(t, "mysql", func(t *testing.T, server *containers.Server) {
		dsn := with(server.DSN,
			"loc", "Asia/Tokyo", "clientFoundRows", "true", "parseTime", "true", "interpolateParams", "false",
			"time_zone", "'+05:30'", "autocommit", "0", isolation(server), "'SERIALIZABLE'", "charset", "latin1")
		odd := target(t, dsn, server)
		// Without interpolateParams each statement takes two round trips. On the suite's slow network a lease renewal
		// would then time out.
		odd.Network = target(t, with(dsn, "interpolateParams", "true"), server).Network
		enginetest.OtherSessions(t, odd)
	})
}

func target(t *testing.T, dsn string, server *containers.Server) conformance.Target {
	t.Helper()
	target := enginetest.Target(engine, server, dsn, "3306")
	target.As = as(t, server, func(own string) string {
		_, options, _ := strings.Cut(dsn, "?")
		return without(own) + "?" + options
	})
	target.Demote = func(ctx context.Context, conn *sql.Conn) error {
		_, err := conn.ExecContext(ctx, "SET SESSION TRANSACTION READ ONLY")
		return err
	}
	for _, zone := range zones(t, dsn) {
		target.Zones = append(target.Zones, enginetest.Opener(engine, with(dsn, "time_zone", zone)))
	}
	return target
}

// zones returns session time zones. It uses names only if the server's time zone tables are
// loaded.
func zones(t *testing.T, dsn string) []string {
	t.Helper()
	db, err := mysql.Open(dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	var named bool
	if err := db.QueryRowContext(t.Context(), `SELECT CONVERT_TZ('2020-01-01', '+00:00', 'Europe/Berlin') IS NOT NULL`).Scan(&named); err != nil {
		t.Fatal(err)
	}
	if !named {
		t.Log("the server has no time zone tables: sessions have fixed offsets, and no clock is set back")
		return []string{"'+00:00'", "'+02:00'", "'-05:00'", "'+09:00'"}
	}
	return []string{"'+00:00'", "'Europe/Berlin'", "'America/New_York'", "'Asia/Tokyo'"}
}

// TestMove adds this engine's other versions, roles and odd sessions to the tests of package move.
func TestMove(t *testing.T) {
	level.Long(t, "moves whole outboxes")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		dsn := with(server.DSN, "parseTime", "true", "interpolateParams", "false", "time_zone", "'+05:30'",
			"autocommit", "0", isolation(server), "'SERIALIZABLE'", "charset", "latin1")
		movetest.Run(t, target(t, dsn, server), "Carries")
	})
}
