package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
)

const posCacheSQL = `
-- How many numbers of done.pos a session takes at once.
SELECT s.seqrelid::regclass::text, s.seqcache
FROM pg_catalog.pg_sequence AS s
WHERE s.seqrelid = pg_get_serial_sequence($1::text, 'pos')::regclass`

// checkLog implements [dialect.SQL.CheckLog].
func (s *store) checkLog(ctx context.Context, db dialect.DB) error {
	on, done := s.on(db), s.name("{done}")
	v, err := s.variant(ctx, on)
	if err != nil {
		return err
	}
	if v.citus {
		places, err := readPlacements(ctx, on, s.tables, []string{done})
		if err != nil {
			return err
		}
		if p := places[0]; p.spread || p.group != 0 {
			return fmt.Errorf("%w: Citus keeps %s on a worker, where a commit may appear late, so a reader could miss messages: "+
				"keep the outbox's tables on the coordinator", errors.ErrUnsupported, done)
		}
	}
	var sequence string
	var cache int64
	if _, err := query1(ctx, on, []any{&sequence, &cache}, s.sql.posCache, done); err != nil || cache <= 1 {
		return err
	}
	return fmt.Errorf("%w: each session takes %d numbers of %s.pos at once, so they do not show the order of arrival: %srun ALTER SEQUENCE %s CACHE 1",
		errors.ErrUnsupported, cache, done, v.relative.beforeCache, sequence)
}
