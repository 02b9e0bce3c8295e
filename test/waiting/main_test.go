// Package waiting tests the wait for a database: in Go, and in the built command with --wait-for-database.
package waiting

import (
	"log"
	"os"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "outbox")
	if err == nil && !level.Everyday() {
		err = cmdtest.Build(dir)
	}
	if err != nil {
		log.Fatal(err)
	}
	status := optin.Main(m)
	_ = os.RemoveAll(dir)
	os.Exit(status)
}
