// Package optin makes this project's tests use servers only on request. The images take many gigabytes, and
// SQL Server's needs the user's consent to a licence.
package optin

import (
	"os"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// Main is like [containers.Main], but the tests get only the containers that OUTBOX_TEST_CONTAINERS names.
func Main(m *testing.M) int {
	const variable = "OUTBOX_TEST_CONTAINERS"
	if strings.TrimSpace(os.Getenv(variable)) == "" {
		if err := os.Setenv(variable, "off"); err != nil {
			panic(err)
		}
	}
	return containers.Main(m)
}

// Servers is like [containers.Servers], but first calls [level.Server].
func Servers(tb testing.TB, engine string) []*containers.Server {
	tb.Helper()
	level.Server(tb, engine)
	return containers.Servers(tb, engine)
}
