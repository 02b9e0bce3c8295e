package oracle_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/sijms/go-ora/v2/network"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/standin/ora/tns"
	"github.com/outbox-suite/outbox/oracle"
)

const failing = "UPDATE t SET a = 2"

// refusing returns an emulation that answers failing with an error.
func refusing(code int) *emulation {
	return &emulation{refuse: func(text string) error {
		if text == failing {
			return &tns.Error{Code: code, Text: "refused"}
		}
		return nil
	}}
}

// TestProtocolErrors checks that an error of the protocol ends the transaction and the connection, even if the caller
// tries to commit. Other errors end neither, not even one with an unknown outcome, such as a database link's timeout.
func TestProtocolErrors(t *testing.T) {
	for code, broken := range map[int]bool{3120: true, 3137: true, 3146: true, 1: false, 1013: false, 12170: false} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			var failure error
			got := refusing(code).run(t.Context(), t, guarded, func(ctx context.Context, db *sql.DB) error {
				return byHand(ctx, db, func(tx *sql.Tx) error {
					_, err := tx.ExecContext(ctx, change)
					_, failure = tx.ExecContext(ctx, failing)
					return err
				})
			})
			for _, err := range []error{failure, got.err} {
				server, _ := errors.AsType[*network.OracleError](err)
				if broken && (server == nil || server.ErrCode != code || oracle.New().Classify(err) != dialect.OutcomeUnknown) {
					t.Errorf("got %v, want the server's error and an unknown outcome from the statement and the commit", err)
				}
			}
			if (got.err != nil) != broken || got.committed == broken || (got.sessions == 2) != broken || got.next != nil {
				t.Errorf("got %+v, want an error, no commit and a new session: %t", got, broken)
			}
		})
	}
}

// A garbler is the client's socket. It damages one answer, counted from 1, and leaves an intact copy behind it.
type garbler struct {
	net.Conn
	answers *int
	kind    byte // replaces that of the answer's first message
}

func (g garbler) Read(b []byte) (int, error) {
	n, err := g.Conn.Read(b) // every answer is small
	if *g.answers--; *g.answers == 0 {
		n += copy(b[n:], b[:n])
		b[10] = g.kind
	}
	return n, err
}

const (
	unknownMessage     = 99
	negotiationMessage = 28
)

// TestFailedNegotiation checks that a connection is given up after go-ora has lost its settings. Its next statement would panic.
func TestFailedNegotiation(t *testing.T) {
	answers := 1
	e := &emulation{tamper: func(c net.Conn, _ *network.Session) net.Conn { return garbler{c, &answers, negotiationMessage} }}
	got := e.run(t.Context(), t, guarded, statementsOnly)
	if oracle.New().Classify(got.err) != dialect.OutcomeUnknown || got.sessions != 2 || got.next != nil {
		t.Errorf("got %+v, want an unknown outcome and a new session", got)
	}
}

// TestGarbledAnswer damages the answer to each call in turn: to a statement, a fetch, the closing of a cursor and so on.
func TestGarbledAnswer(t *testing.T) {
	drain := func(query func() (*sql.Rows, error)) error {
		rows, err := query()
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
		}
		return rows.Err()
	}
	for name, run := range map[string]func(context.Context, *sql.DB) error{
		"Ping": func(ctx context.Context, db *sql.DB) error { return db.PingContext(ctx) },
		"Query": func(ctx context.Context, db *sql.DB) error {
			return drain(func() (*sql.Rows, error) { return db.QueryContext(ctx, "SELECT a FROM t") })
		},
		"Prepared": func(ctx context.Context, db *sql.DB) error {
			conn, err := db.Conn(ctx)
			if err != nil {
				return err
			}
			defer conn.Close()
			stmt, err := conn.PrepareContext(ctx, "SELECT a FROM t")
			if err != nil {
				return err
			}
			defer stmt.Close()
			return drain(func() (*sql.Rows, error) { return stmt.QueryContext(ctx) })
		},
		"Transaction": statementsOnly,
	} {
		for call, reached := 1, true; reached; call++ {
			left := call
			e := &emulation{tamper: func(c net.Conn, _ *network.Session) net.Conn { return garbler{c, &left, unknownMessage} }}
			got := e.run(t.Context(), t, guarded, func(ctx context.Context, db *sql.DB) error {
				err := run(ctx, db)
				reached, left = left <= 0, -1
				return err
			})
			if call == 1 && !reached {
				t.Errorf("%s made no call", name)
			}
			if got.err != nil && oracle.New().Classify(got.err) != dialect.OutcomeUnknown || (got.sessions == 2) != reached || got.next != nil {
				t.Errorf("%s, call %d: got %+v, want no other error than an unknown outcome, and a new session: %t", name, call, got, reached)
			}
		}
	}
}

// TestFailedQueryHasNoRows checks that a wrapper of the driver gets no nil pointer that it might close.
func TestFailedQueryHasNoRows(t *testing.T) {
	refusing(942).run(t.Context(), t, guarded, func(ctx context.Context, db *sql.DB) error {
		conn, err := db.Conn(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return errors.Join(conn.Raw(func(c any) error {
			if rows, err := c.(driver.QueryerContext).QueryContext(ctx, failing, nil); rows != nil || err == nil {
				t.Errorf("got the rows %#v and the error %v, want nil and an error", rows, err)
			}
			return nil
		}), conn.Close())
	})
}
