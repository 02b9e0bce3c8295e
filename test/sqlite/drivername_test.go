// Package sqlite_test links two drivers that both register as "sqlite".
//
// If it panics with "Register called twice", packages no longer start in the order that
// sqlite/internal/drivername needs. GODEBUG=inittrace=1 prints the order.
package sqlite_test

import (
	"database/sql"
	"testing"

	glebarez "github.com/glebarez/go-sqlite"
	modernc "modernc.org/sqlite"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/outboxtest"
)

func TestOtherDriverKeepsItsName(t *testing.T) {
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	_, ok := db.Driver().(*glebarez.Driver)
	if !ok {
		t.Error(`the name "sqlite" does not belong to glebarez's driver`)
	}
}

func TestOutboxKeepsItsDriver(t *testing.T) {
	box := outboxtest.New(t, outbox.Config{})
	_, ok := box.DB().Driver().(*modernc.Driver)
	if !ok {
		t.Error("the outbox does not use modernc's driver")
	}
}
