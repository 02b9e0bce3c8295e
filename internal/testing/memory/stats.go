package memory

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
)

// Stats counts the messages in each state, and nothing else.
func (m *Store) Stats(ctx context.Context, _ dialect.DB, limit int64) (stats dialect.Stats, err error) {
	err = m.run(ctx, "stats", -1, func() error {
		stats.Ready = min(int64(len(m.ReadyRows)), limit)
		counts := map[string]*int64{dialect.Scheduled: &stats.Scheduled, dialect.Retry: &stats.Retry, dialect.Held: &stats.Held, dialect.Dead: &stats.Dead}
		for _, r := range m.ParkedRows {
			n := counts[r.State]
			if r.Shelf() >= 0 {
				n = &stats.Shelved
			}
			*n = min(*n+1, limit)
		}
		return nil
	})
	return stats, err
}
