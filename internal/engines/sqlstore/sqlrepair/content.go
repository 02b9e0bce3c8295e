package sqlrepair

import (
	"cmp"
	"context"
	"database/sql"
	"math"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// DoneContents returns the content of each done row with one of the ids, by pos. It reads payloads only if payload is true.
func (t *Tables) DoneContents(ctx context.Context, ids [][16]byte, payload bool) (map[int64]dialect.Content, error) {
	what := "t.pos, t.content_type, COALESCE(" + t.e.Length + "(t.payload), 0), t.headers"
	if payload {
		what += ", CASE WHEN " + cmp.Or(t.e.Payload, "t.payload") + " IS NULL THEN 0 ELSE 1 END, t.payload"
	}
	f := dialect.Filter{IDs: ids}
	rest, b := t.matching(dialect.DoneTable, f)
	query := t.pinned(dialect.DoneTable, f).limited(aliased(what, dialect.DoneTable)+rest, math.MaxInt32)
	contents := make(map[int64]dialect.Content)
	return contents, t.e.Read(ctx, t.db, func(tx *sql.Tx) error {
		return sqlstore.Each(ctx, tx, func(rows *sql.Rows) error {
			pos, c, err := t.scanContent(rows, payload)
			contents[pos] = c
			return err
		}, t.e.Expand(query), b.args...)
	})
}

func (t *Tables) scanContent(rows *sql.Rows, payload bool) (pos int64, c dialect.Content, err error) {
	var contentType, headers []byte
	var hasPayload bool
	into := []any{&pos, &contentType, &c.Size, &headers}
	if payload {
		into = append(into, &hasPayload, &c.Payload)
	}
	err = rows.Scan(into...)
	c.ContentType, c.Headers = string(contentType), cmp.Or(string(headers), t.e.NullHeaders)
	if hasPayload && c.Payload == nil { // a driver may read an empty payload as nil
		c.Payload = []byte{}
	}
	return pos, c, err
}
