package main

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

func TestOnFiles(t *testing.T) { testShop(t, file(t), file(t)) }

func TestOnThreeEngines(t *testing.T) {
	testShop(t, create(t, "postgres", " WITH (FORCE)"), create(t, "mysql", ""))
}

// testShop runs the shop twice. The second run must go on where the first has stopped.
func testShop(t *testing.T, orders, billing string) {
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	warehouse := file(t)
	for range 2 {
		var out strings.Builder
		run(ctx, &out, orders, billing, warehouse)
		if want := "billing charges 700 cents\nthe warehouse packs a teapot\n"; out.String() != want {
			t.Errorf("the shop printed %q, want %q", &out, want)
		}
	}
	for table, dsn := range map[string]string{"orders": orders, "invoices": billing, "parcels": warehouse} {
		db := open(dsn)
		defer db.Close()
		var n int
		if err := db.QueryRowContext(ctx, "SELECT count(*) FROM "+table).Scan(&n); err != nil || n != 2 {
			t.Errorf("%s has %d rows (%v), want 2", table, n, err)
		}
	}
}

func file(t *testing.T) string { return filepath.Join(t.TempDir(), "service.db") }

// create makes a database that lives as long as the test, and returns its DSN.
func create(t *testing.T, engine, dropOptions string) string {
	dsn, name := optin.Servers(t, engine)[0].DSN, "subscribers_"+strings.ToLower(rand.Text())
	admin := open(dsn)
	t.Cleanup(func() { _ = admin.Close() })
	if _, err := admin.ExecContext(t.Context(), "CREATE DATABASE "+name); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := admin.ExecContext(context.Background(), "DROP DATABASE "+name+dropOptions); err != nil {
			t.Error(err)
		}
	})
	return dsns.WithDatabase(dsn, name)
}
