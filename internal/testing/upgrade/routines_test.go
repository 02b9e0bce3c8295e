package upgrade

import (
	"context"
	"database/sql"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	resolved "github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
)

func call(key, payload string) optional.RoutineCall {
	text := func(s string) sql.Null[string] { return sql.Null[string]{V: s, Valid: true} }
	return optional.RoutineCall{Topic: text("t"), Key: text(key), Type: text("y"), Payload: []byte(payload)}
}

// callRoutines checks that each routine writes to the tables of o. It does nothing on SQLite.
func callRoutines(t *testing.T, o *outbox.Outbox) {
	t.Helper()
	if o.Dialect().Name() == "sqlite" {
		return
	}
	routines, _ := sqlroutine.Of(resolved.Of(o))
	const key, payload = "ß😀 ", `{"path":"C:\\new"}`
	for _, asBytes := range []bool{false, true} {
		c := call(key, payload)
		// The check of headers is a pattern with backslashes, which a restore must not alter.
		c.Bytes, c.Headers, c.Revisions = asBytes, `{"a":"\\n \"ß\""}`, true
		var id string
		must(t, o.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) (err error) {
			if id, err = routines.Enqueue(ctx, tx, c); err == nil {
				_, err = routines.Record(ctx, tx, "consumer", id)
			}
			return err
		}))
		content, _, err := o.Content(t.Context(), uuid.MustParse(id), true)
		if err != nil || string(content.Payload) != payload {
			t.Errorf("the routine's message has the payload %q (error: %v), want %q", content.Payload, err, payload)
		}
		if recorded, err := o.Store().Recorded(t.Context(), o.DB(), "consumer", id); err != nil || !recorded {
			t.Errorf("Recorded returned %t, %v, want the id that the routine recorded", recorded, err)
		}
	}
	lane := dialect.LaneOfKey(dialect.KeyHash(key), o.Tables().Lanes)
	if rows, err := o.Store().Ready(t.Context(), o.DB(), lane, 0, dialect.Limit{Rows: 10}); err != nil || len(rows) != 2 {
		t.Errorf("the key's lane has %d ready messages (error: %v), want 2", len(rows), err)
	}
}
