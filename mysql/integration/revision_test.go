package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func BenchmarkRevise(b *testing.B) {
	for _, engine := range []string{"mysql", "mariadb"} {
		for _, server := range optin.Servers(b, engine) {
			b.Run(engine+"="+server.Version, func(b *testing.B) {
				storetest.BenchmarkRevise(b, func(b *testing.B) *storetest.Fixture {
					b.Helper()
					return &unmigrated(b, server.DSN).Fixture
				})
			})
		}
	}
}
