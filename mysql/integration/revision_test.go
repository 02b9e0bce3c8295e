package integration_test

import (
	"fmt"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// BenchmarkRevise commits one message per transaction over many keys: without a revision, with
// the next one, and with a given one.
func BenchmarkRevise(b *testing.B) {
	const keys = 1000
	for _, engine := range []string{"mysql", "mariadb"} {
		for _, server := range containers.Servers(b, engine) {
			for _, how := range []string{"Plain", "Next", "Given"} {
				b.Run(engine+"="+server.Version+"/"+how, func(b *testing.B) {
					f := unmigrated(b, server.DSN)
					f.Migrate()
					reviser := f.Store.(dialect.Reviser)
					n := 0
					for b.Loop() {
						m := storetest.Message("orders", fmt.Sprint("order-", n%keys))
						tx, err := f.DB.BeginTx(b.Context(), nil)
						f.OK(err)
						run := dialect.Run{Key: m.Key.V, KeyHash: m.KeyHash.V, Messages: []int{0}}
						switch how {
						case "Plain":
							f.OK(f.Store.Insert(b.Context(), tx, []dialect.Message{m}))
						case "Given":
							run.First = int64(n/keys) + 1
							fallthrough
						default:
							refusal, err := reviser.Revise(b.Context(), tx, []dialect.Message{m}, []dialect.Run{run})
							if err != nil || refusal != nil {
								b.Fatal(refusal, err)
							}
						}
						f.OK(tx.Commit())
						n++
					}
				})
			}
		}
	}
}
