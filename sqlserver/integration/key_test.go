package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestOperatorMayErase(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d database) {
		f := unmigrated(t, d)
		f.Migrate()
		db, err := as(t, d)(t.Context(), f.Tables, conformance.Operator)
		f.OK(err)
		defer db.Close()
		f.EraseAs(db)
	})
}

func TestKeyStatements(t *testing.T) {
	f := unmigrated(t, standIn(t))
	f.Migrate()
	t.Chdir("..") // the grammar check reads the engine's testdata
	storetest.Golden(t, "key.sql", f.KeyStatements())
}
