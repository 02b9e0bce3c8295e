package conformance

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
)

// This file calls the stored routines, as programs in other languages do.

// installRoutines creates the routines, if the engine has any. It skips the scenario if the server refuses them.
func (t *trial) installRoutines() {
	defer awaitTurn(t.box)()
	_, warning := sqlroutine.Install(context.WithoutCancel(t.ctx), engine.Of(t.box), t.db)
	if warning != "" {
		t.skip(omission{why: warning, lacks: Routines, remedy: "let the user create routines, which takes " + t.routines().Privileges})
	}
}

// routines returns the routines of the scenario's outbox.
func (t *trial) routines() optional.Routines {
	e, _ := sqlroutine.Of(engine.Of(t.box))
	return e
}

// callOf returns the call that enqueues m. It passes the payload as text if that is possible.
func callOf(m *outbox.Message) optional.RoutineCall {
	c := optional.RoutineCall{
		Topic: given(m.Topic), Key: sql.Null[string]{V: m.Key, Valid: m.HasKey()}, Type: given(m.Type),
		Payload: m.Payload, Bytes: !isText(string(m.Payload)),
		ID: m.ID.String(), ContentType: m.ContentType, Delay: m.Delay, Revision: m.Revision,
	}
	if m.Headers != nil {
		headers, _ := json.Marshal(m.Headers) // strings always encode
		c.Headers = string(headers)
	}
	return c
}

func given(s string) sql.Null[string] { return sql.Null[string]{V: s, Valid: true} }

// isText reports whether every server accepts s as text.
func isText(s string) bool { return utf8.ValidString(s) && !strings.Contains(s, "\x00") }

// noteOmitted adds to the result a case whose arguments the engine cannot pass to its routine.
func (t *trial) noteOmitted(what string) {
	t.omit(inapplicable("the engine cannot pass a routine " + what))
}

// call makes a call that must write m, and returns the message's id. If m has no id, any id will do.
// If the engine cannot express the call, Enqueue writes m.
func (w *write) call(what string, m outbox.Message, c optional.RoutineCall) uuid.UUID {
	t := w.t
	text, err := t.routines().Enqueue(t.ctx, w.tx, c)
	if errors.Is(err, errors.ErrUnsupported) {
		t.noteOmitted(what)
		var ids []uuid.UUID
		ids, err = w.box.Enqueue(t.ctx, w.tx, m)
		t.must(err, "enqueue %s", what)
		text = ids[0].String()
	}
	t.must(err, "call the routine with %s", what)
	id, err := uuid.Parse(text)
	if err != nil || m.ID != uuid.Nil && id != m.ID {
		t.fail("%s: the routine returned the id %q for the message %v", what, text, m.ID)
	}
	m.ID = id
	w.messages = append(w.messages, m)
	return id
}

// callWith writes messages through the routine.
func (w *write) callWith(what string, messages ...outbox.Message) {
	for i := range messages {
		w.call(what, messages[i], callOf(&messages[i]))
	}
}

// tryCall makes a call in a producer's transaction of its own.
func (t *trial) tryCall(c optional.RoutineCall) error {
	return t.producer.InTx(t.ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := t.routines().Enqueue(ctx, tx, c)
		return err
	})
}

// private stands in every value that a refusal must not quote.
const private = "private"

// refusesCall checks that the routine refuses c and names the argument.
func (t *trial) refusesCall(what, argument string, c optional.RoutineCall) {
	t.refusesIn(t.producer.DB(), what, argument, func(tx *sql.Tx) error {
		_, err := t.routines().Enqueue(t.ctx, tx, c)
		return err
	})
}

// refusesIn checks that a call is refused. If argument is empty, any error will do: the server may refuse
// malformed text before the routine runs. It then commits, as a careless program would.
func (t *trial) refusesIn(db *sql.DB, what, argument string, call func(tx *sql.Tx) error) {
	tx := t.beginTx(db)
	err := call(tx)
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		t.noteOmitted(what)
	case err == nil:
		t.error("the routine accepted %s", what)
	case unserved(t.target.Dialect, err), argument != "" && !strings.Contains(err.Error(), "outbox: "+argument+" "):
		t.error("%s: the routine failed with %v, want a refusal that names %q", what, err, argument)
	case argument != "" && strings.Contains(err.Error(), private):
		t.error("%s: the refusal quotes a value: %v", what, err)
	}
	_ = tx.Commit() // on some engines the error has ended the transaction
}

// waiting checks the number of ready and scheduled messages.
func (t *trial) waiting(when string, want int) {
	s := t.stats()
	t.expect("messages "+when, int(s.Ready+s.Scheduled), want)
}

// readyRows returns the ready rows of all lanes. It checks that each has the hash and the lane that Enqueue would give it.
func (t *trial) readyRows() (all []dialect.Row) {
	for lane := range t.tables.Lanes {
		rows, err := t.store().Ready(t.ctx, t.db, lane, 0, dialect.Limit{Rows: 1000})
		t.must(err, "read ready")
		for i := range rows {
			r := &rows[i]
			hash, want := sql.Null[int64]{}, dialect.LaneOfID(r.ID, t.tables.Lanes)
			if r.Key.Valid {
				hash = sql.Null[int64]{V: dialect.KeyHash(r.Key.V), Valid: true}
				want = dialect.LaneOfKey(hash.V, t.tables.Lanes)
			}
			if r.KeyHash != hash || lane != want {
				t.fail("message %v has the hash %v and lane %d, want %v and %d", uuid.UUID(r.ID), r.KeyHash, lane, hash, want)
			}
		}
		all = append(all, rows...)
	}
	return all
}

// persist runs f in a transaction, and runs it again after each conflict.
func (t *trial) persist(box *outbox.Outbox, f func(ctx context.Context, tx *sql.Tx) error) error {
	for {
		err := box.InTx(t.ctx, nil, f)
		if err == nil || classOf(t.target.Dialect, err) != dialect.Conflict || t.ctx.Err() != nil {
			return err
		}
	}
}

// ofBytes returns a text of n bytes, but fewer characters.
func ofBytes(n int) string {
	n -= len(private)
	return private + strings.Repeat("ä😀", n/6) + strings.Repeat("x", n%6)
}
