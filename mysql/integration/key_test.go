package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
)

func TestOperatorMayErase(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		f.Migrate()
		db, err := as(t, server, func(dsn string) string { return dsn })(t.Context(), f.Tables, conformance.Operator)
		f.OK(err)
		defer db.Close()
		f.EraseAs(db)
	})
}
