package sqlhook

import (
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/sqlite"
)

// A caller that finds all connections busy gets the next free connection.
func TestSharesConnections(t *testing.T) {
	path := filepath.Join(t.TempDir(), "outbox.db")
	bubble.Test(t, func(t *testing.T) {
		db, err := sqlite.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		db.SetMaxOpenConns(1)
		tapped := Open(db, Hooks{})
		defer tapped.Close()
		busy, err := tapped.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error)
		go func() { done <- tapped.PingContext(t.Context()) }()
		synctest.Wait()
		busy.Close()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
