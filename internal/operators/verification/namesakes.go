package verification

import (
	"context"
	"slices"

	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/internal/operators/reception"
)

const hasNamesake = "missing messages whose id the consumer has from one with another type or key, so that no catch-up brings them (derive distinct ids, and replay these with --new-ids)"

// namesakes returns the pos of each entry that the inbox has dropped, because another message had its id. Only the
// consumer's own row shows that, so it finds none after the consumer's retention.
func (r *run) namesakes(ctx context.Context, page []donelog.Entry, fates []reception.Fate) (map[int64]bool, error) {
	var ids [][16]byte
	for i := range page {
		if !r.fates.InboxOnly && (fates[i] == reception.Handled || fates[i] == reception.Ignored) {
			ids = append(ids, page[i].ID)
		}
	}
	rows, err := r.fates.Done(ctx, ids)
	if err != nil {
		return nil, r.ofConsumer(err)
	}
	differing := slices.DeleteFunc(slices.Clone(page), func(e donelog.Entry) bool {
		row, stored := rows[e.ID]
		return !stored || row.Type == e.Type && row.Key.V == e.Key.V
	})
	ids = ids[:0]
	for i := range differing {
		ids = append(ids, differing[i].ID)
	}
	// Middleware may have renamed the message on its way. It then still has its time.
	sent, err := r.fates.SentAt(ctx, ids)
	if err != nil {
		return nil, r.ofConsumer(err)
	}
	created, err := r.log.CreatedAt(ctx, ids)
	found := make(map[int64]bool)
	for i := range differing {
		e := &differing[i]
		found[e.Pos] = !sent[e.ID].Equal(created[e.Pos])
	}
	return found, r.ofProducer(err)
}
