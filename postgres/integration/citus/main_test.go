// These tests run the engine on Citus. Package internal/testing/citus says how to provide it.
package citus_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/citus"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/pgtest"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
)

func TestMain(m *testing.M) {
	proctest.Serve("shop", serveShop)
	proctest.Serve("consumer", serveConsumer)
	status := enginetest.Main(m, pgtest.Engine)
	if err := citus.Close(); err != nil {
		fmt.Fprintln(os.Stderr, "citus:", err)
		status = 1
	}
	os.Exit(status)
}
