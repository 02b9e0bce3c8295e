package sqlrepair

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var (
	errNotStored = errors.New("the server did not store the new payload: let this user update parked messages, in row security, rules and triggers")
	errStaysDead = errors.New("the message cannot be requeued: if its id is scheduled again, discard one of the two")
)

// Edit implements [dialect.Repairer.Edit] with two steps of an engine: replace stores the new contents, and requeue
// requeues the dead rows.
//
// It reads the result, because a policy or a trigger can skip an update without an error.
func (t *Tables) Edit(ctx context.Context, edits []dialect.Edit, replace func(*sql.Tx) error, requeue func(tx *sql.Tx, dead []dialect.Ref) error) error {
	var ids [][16]byte
	var dead []dialect.Ref
	for _, e := range edits {
		ids = append(ids, e.Old.ID)
		if e.Old.State == dialect.Dead {
			dead = append(dead, e.Old.Ref())
		}
	}
	return t.inLane(ctx, edits[0].Old.Lane, func(tx *sql.Tx) error {
		if err := t.checkEdits(ctx, tx, ids, edits, checkOld); err != nil {
			return err
		}
		if err := replace(tx); err != nil {
			return err
		}
		if len(dead) > 0 {
			if err := requeue(tx, dead); err != nil {
				return err
			}
		}
		return t.checkEdits(ctx, tx, ids, edits, checkNew)
	})
}

// An editedRow holds what an edit depends on.
type editedRow struct {
	id, headers, payload []byte
	pos                  int64
	state                string
}

func (r *editedRow) has(headers string, payload []byte) bool {
	return string(r.headers) == headers && bytes.Equal(r.payload, payload)
}

// checkOld returns an error unless the rows of an edit's id are as the edit expects them.
func checkOld(e *dialect.Edit, rows []editedRow) error {
	rows = slices.DeleteFunc(slices.Clone(rows), func(r editedRow) bool { return r.state != e.Old.State })
	if len(rows) != 1 || rows[0].pos != e.Old.Pos || !rows[0].has(e.Old.Headers, e.Old.Payload) {
		return dialect.ErrChanged
	}
	return nil
}

// checkNew returns an error unless the rows of an edit's id show its result.
func checkNew(e *dialect.Edit, rows []editedRow) error {
	i := slices.IndexFunc(rows, func(r editedRow) bool { return r.pos == e.Old.Pos })
	switch {
	case i < 0: // a producer cancels a message without the lane's lock
		return dialect.ErrChanged
	case !rows[i].has(e.Headers, e.Payload):
		return errNotStored
	case e.Old.State == dialect.Dead && rows[i].state == dialect.Dead:
		return errStaysDead
	}
	return nil
}

// checkEdits reads the rows of the ids. It returns the first error of check, with all rows that have that error.
func (t *Tables) checkEdits(ctx context.Context, tx *sql.Tx, ids [][16]byte, edits []dialect.Edit, check func(*dialect.Edit, []editedRow) error) error {
	query, args := t.byIDs(dialect.ParkedTable, ids, t.e.ID+", t.pos, "+t.e.State+", t.headers, t.payload")
	list, err := sqlstore.Query(ctx, tx, func(r *editedRow) []any { return []any{&r.id, &r.pos, &r.state, &r.headers, &r.payload} }, query, args...)
	if err != nil {
		return err
	}
	rows := make(map[[16]byte][]editedRow, len(list))
	for _, r := range list {
		if len(r.headers) == 0 {
			r.headers = []byte(t.e.NullHeaders)
		}
		rows[[16]byte(r.id)] = append(rows[[16]byte(r.id)], r)
	}
	var failed dialect.EditError
	for i := range edits {
		e := &edits[i]
		if err := check(e, rows[e.Old.ID]); err != nil && (failed.Err == nil || errors.Is(err, failed.Err)) {
			failed.Rows, failed.Err = append(failed.Rows, e.Old.Ref()), err
		}
	}
	if failed.Err != nil {
		return &failed
	}
	return nil
}
