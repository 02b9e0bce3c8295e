package integration_test

import (
	"fmt"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/routinetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestRoutines(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		routinetest.Suite{
			New:    func(t *testing.T) *storetest.Fixture { return &unmigrated(t, server.DSN).Fixture },
			As:     as(t, server),
			Remedy: "CREATE PROCEDURE",
		}.Run(t)
	})
}

// TestRoutineThatDoesNotCompile checks that its creation counts as a failure, and that the next try replaces it.
func TestRoutineThatDoesNotCompile(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		routinetest.Install(&f.Fixture)
		err := routinetest.Replace(&f.Fixture, "enqueue_bytes", "END IF;", "END WHAT;")
		f.Says(err, "OUTBOX_ENQUEUE_BYTES", "could not compile", "line ", "PLS-")
		e, _ := sqlroutine.Of(f.Resolved())
		f.Says(e.Remedy(err), "report this") // no grant cures a syntax error
		f.Says(e.Remedy(fmt.Errorf("%w; line 9: PLS-00201: identifier 'UTL_I18N' must be declared", err)), "grant")
		f.Says(routinetest.Install(&f.Fixture), "outbox_enqueue_bytes")
		f.OK(routinetest.Call(&f.Fixture, "k"))
	})
}

// TestRoutinesKeepTheirSchema creates the routines without naming a schema, and calls them as a user with another.
func TestRoutinesKeepTheirSchema(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		caller := unmade(t, server.DSN)
		owner := caller.as(caller.Tables.Schema)
		owner.Tables.Schema = ""
		owner.Bind()
		owner.Migrate()
		owner.Is("routines created", len(routinetest.Install(&owner.Fixture)), 4)
		owner.Is("created again", routinetest.Install(&owner.Fixture), "[]")
		caller.OK(routinetest.Call(&caller.Fixture, "k"))
		owner.Is("messages", owner.Count(`SELECT COUNT(*) FROM {ready}`), 1)
	})
}
