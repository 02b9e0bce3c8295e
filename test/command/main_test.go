// Package command tests the built outbox command on real brokers.
package command

import (
	"log"
	"os"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "outbox")
	if err == nil {
		defer os.RemoveAll(dir) //nolint:errcheck // it is temporary
		err = cmdtest.Build(dir)
	}
	if err != nil {
		log.Fatal(err)
	}
	optin.Main(m)
}
