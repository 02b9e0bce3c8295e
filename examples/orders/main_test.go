package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/sqlite"
)

func TestRun(t *testing.T) {
	path := filepath.Join(t.TempDir(), "orders.db")
	for range 2 { // the second run must not repeat the first run's work
		if err := run(t.Context(), path, 3); err != nil {
			t.Fatal(err)
		}
	}
	db, err := sqlite.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var got string
	err = db.QueryRowContext(t.Context(), "SELECT group_concat(steps || ';', '') FROM orders").Scan(&got)
	if want := strings.Repeat("placed, paid, shipped;", 6); err != nil || got != want {
		t.Errorf("the orders have the steps %q (error %v), want %q", got, err, want)
	}
}
