package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/movetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestConformance(t *testing.T) {
	level.Long(t, "runs the conformance suite")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		enginetest.Conformance(t, target(t, server))
	})
}

// TestConformanceOddNames runs the suite with names that need quoting. Oracle allows no double
// quote in a name.
func TestConformanceOddNames(t *testing.T) {
	level.Long(t, "repeats scenarios of the conformance suite")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		needsOracle(t, server.DSN, "it does not parse quoted names, so this would show no more than TestSchema/Names")
		odd := target(t, server)
		odd.Place = place(server, "Odd x ", "order")
		enginetest.OtherNames(t, odd)
	})
}

// place gives each scenario a schema of its own, named after its suffix.
func place(server *containers.Server, schema, prefix string) func(context.Context, *conformance.Target, string) (func(context.Context) error, error) {
	return func(ctx context.Context, own *conformance.Target, suffix string) (func(context.Context) error, error) {
		own.Schema, own.Prefix = schema+suffix, prefix
		admin, err := open(server.DSN)
		if err != nil {
			return nil, err
		}
		if err := makeUser(ctx, admin, quote(own.Schema), "p"+storetest.Random()); err != nil {
			return nil, errors.Join(err, admin.Close())
		}
		return func(ctx context.Context) error {
			return errors.Join(dropUser(ctx, admin, quote(own.Schema)), admin.Close())
		}, nil
	}
}

// oddSession has the least favourable settings: case-insensitive comparison, one snapshot per
// transaction, and unusual time and number formats.
var oddSession = []string{
	"NLS_COMP = LINGUISTIC", "NLS_SORT = BINARY_CI", "ISOLATION_LEVEL = SERIALIZABLE", "TIME_ZONE = '+05:30'",
	"NLS_NUMERIC_CHARACTERS = ',.'", "NLS_TERRITORY = GERMANY", "NLS_DATE_FORMAT = 'DD-MON-RR'",
}

// TestConformanceOddOptions runs the suite with oddSession.
func TestConformanceOddOptions(t *testing.T) {
	level.Long(t, "repeats scenarios of the conformance suite")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		needsOracle(t, server.DSN, "it has no NLS settings")
		odd := target(t, server)
		odd.Open = func(context.Context) (*sql.DB, error) { return openRetrying(server.DSN, oddSession...) }
		// Other connections use default sessions.
		odd.As, odd.Network = nil, nil
		enginetest.OtherSessions(t, odd)
	})
}

func target(t *testing.T, server *containers.Server) conformance.Target {
	t.Helper()
	target := enginetest.Target(engine, server, server.DSN, "1521")
	target.As, target.Place = as(t, server), place(server, "conformance_", "outbox")
	for _, zone := range []string{"'+00:00'", "'Europe/Berlin'", "'America/New_York'", "'Asia/Tokyo'"} {
		target.Zones = append(target.Zones, func(context.Context) (*sql.DB, error) { return open(server.DSN, "TIME_ZONE = "+zone) })
	}
	return target
}

func TestMove(t *testing.T) {
	level.Long(t, "moves whole outboxes")
	onEachServer(t, func(t *testing.T, server *containers.Server) { movetest.Run(t, target(t, server), "Carries|Fences") })
}
