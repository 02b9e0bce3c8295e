package move

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
)

// compare reads both sides again and checks that they are equal. It also counts the source's rows,
// in case the reads miss one.
func (m *mover) compare(ctx context.Context) error {
	if err := m.measure(ctx, &m.from.state); err != nil {
		return err
	}
	for i, table := range tables {
		span, total := m.from.span(table), m.totals[i]
		var want, got digest
		read := func(s *side, span dialect.Span, d *digest) error {
			return s.scan(ctx, span, nil, func(records []dialect.Record) error {
				for _, r := range records {
					if s == m.from {
						m.convert(table, &r)
					}
					if err := d.add(r); err != nil {
						return err
					}
				}
				m.advance(table, (want.rows+got.rows)/2)
				return nil
			})
		}
		if err := read(m.from, span, &want); err != nil {
			return err
		}
		if err := read(m.to, dialect.Span{Table: table}, &got); err != nil {
			return err
		}
		if got != want || got.rows != total {
			if err := m.from.save(ctx); err != nil {
				return err // another process may have finished or canceled the move
			}
			return fmt.Errorf("%w in %s (%d rows on the source, %d on the target): "+
				"cancel the move, and look for triggers or dropped partitions before you move again", ErrDiffers, table, total, got.rows)
		}
	}
	return nil
}

// digest is a checksum of distinct records. It does not depend on their order, since engines sort keys differently.
type digest struct {
	rows int64
	sum  [sha256.Size]byte
}

func (d *digest) add(r dialect.Record) error {
	d.rows++
	if r.Pos != 0 {
		r.Pos = d.rows // the target assigns new positions, so compare only the order
	}
	payload := sha256.Sum256(r.Payload)
	r.Payload = payload[:]
	text, err := json.Marshal(r)
	sum := sha256.Sum256(text)
	subtle.XORBytes(d.sum[:], d.sum[:], sum[:])
	return err
}
