package sqlstore

import (
	"context"
	"database/sql"
	"slices"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
)

// Looks caches the prepared statements of [dialect.Watch.Look]. They are large, so it closes those
// that are no longer used.
type Looks struct {
	Session *sql.Conn
	// Render returns a query for the indexes of the outboxes that have work.
	Render func([]dialect.Tables) string

	calls    int
	prepared map[dialect.Tables]*look // keyed by the statement's first outbox
}

type look struct {
	*sql.Stmt
	outboxes []dialect.Tables
	used     int
}

// lookKept is the number of calls after which an unused statement is closed.
const lookKept = 256

// Look runs the query for outboxes.
func (l *Looks) Look(ctx context.Context, outboxes []dialect.Tables) (work []int, err error) {
	l.calls++
	if l.prepared == nil {
		l.prepared = make(map[dialect.Tables]*look)
	}
	for first, old := range l.prepared {
		if l.calls-old.used > lookKept || first == outboxes[0] && !slices.Equal(old.outboxes, outboxes) {
			_ = old.Close() // if this fails, the end of the session frees the statement
			delete(l.prepared, first)
		}
	}
	statement := l.prepared[outboxes[0]]
	if statement == nil {
		statement = &look{outboxes: slices.Clone(outboxes)}
		statement.Stmt, err = l.Session.PrepareContext(ctx, l.Render(outboxes))
		if err != nil {
			return nil, err
		}
		l.prepared[outboxes[0]] = statement
	}
	statement.used = l.calls
	rows, err := statement.QueryContext(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		var i int
		if err := rows.Scan(&i); err != nil {
			return nil, err
		}
		work = append(work, i)
	}
	return work, rows.Err()
}

// LaneList returns "0,1,2" for three lanes.
func LaneList(lanes int) string {
	list := make([]string, lanes)
	for i := range list {
		list[i] = strconv.Itoa(i)
	}
	return strings.Join(list, ",")
}

// PerOutbox returns a text for each outbox, with its index in place of {i} and its list of lanes in place of {lane list}.
// The function expand fills in the names.
func PerOutbox(text string, outboxes []dialect.Tables, expand func(string, dialect.Tables) string) []string {
	texts := make([]string, len(outboxes))
	for i, t := range outboxes {
		own := strings.NewReplacer("{i}", strconv.Itoa(i), "{lane list}", LaneList(t.Lanes))
		texts[i] = expand(own.Replace(text), t)
	}
	return texts
}

// lookAtOnce is the most outboxes in a statement of [LookInParts].
const lookAtOnce = 50

// LookInParts is [dialect.Watch.Look] for a server that keeps a plan for each text. A new outbox changes only the
// last part, so the server need not compile and keep another plan for all. The function render is as in [Looks].
func LookInParts(ctx context.Context, session dialect.DB, read Reader, render func([]dialect.Tables) string, outboxes []dialect.Tables) (work []int, err error) {
	err = read(ctx, session, func(tx *sql.Tx) error {
		first := 0
		for part := range slices.Chunk(outboxes, lookAtOnce) {
			found, err := Query(ctx, tx, One[int], render(part))
			if err != nil {
				return err
			}
			for _, i := range found {
				work = append(work, first+i)
			}
			first += len(part)
		}
		return nil
	})
	return work, err
}
