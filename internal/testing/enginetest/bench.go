package enginetest

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// Batch is the number of messages that [Drain] reads at once.
const Batch = 1000

// Drain measures reading and settling a batch of lane 1, with and without the archive. fill adds the
// batch. If resume is true, each read starts after the previous batch, as it would with a floor.
func Drain(b *testing.B, f *storetest.Fixture, resume bool, fill func()) {
	b.Helper()
	for _, name := range []string{"Delete", "Archive"} {
		b.Run(name, func(b *testing.B) {
			lease, after := f.Claim(1, "me"), int64(0)
			for b.Loop() {
				b.StopTimer()
				fill()
				b.StartTimer()
				refs := storetest.RefsOf(f.Ready(1, after, dialect.Limit{Rows: Batch}))
				ok, err := f.Store.Settle(b.Context(), f.DB, lease, time.Hour, dialect.Settlement{Archive: name == "Archive", Published: refs})
				if err != nil || !ok || len(refs) != Batch {
					b.Fatalf("settled %d messages: got %t, %v, want %d settled", len(refs), ok, err, Batch)
				}
				if resume {
					after = refs[Batch-1].Place
				}
			}
			b.ReportMetric(Batch*float64(b.N)/b.Elapsed().Seconds(), "messages/s")
		})
	}
}
