package tns_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	goora "github.com/sijms/go-ora/v2"
	"github.com/sijms/go-ora/v2/network"

	"github.com/outbox-suite/outbox/internal/testing/standin/ora/tns"
)

// echo is a database whose queries and calls return their last argument. A query returns it three times.
type echo struct{}

func (echo) Password(user string) string {
	return map[string]string{"ME": "secret"}[user]
}

func (echo) Open(context.Context, string) (tns.Session, error) { return echo{}, nil }
func (echo) Commit(context.Context) error                      { return nil }
func (echo) Rollback(context.Context) error                    { return nil }
func (echo) Close(context.Context)                             {}

func (echo) Execute(_ context.Context, s tns.Statement) (tns.Result, error) {
	args := s.Args[0]
	if len(args) == 0 {
		return tns.Result{}, &tns.Error{Code: 1008, Text: "no argument"}
	}
	last := args[len(args)-1]
	row := [][]byte{last.Data}
	switch {
	case strings.HasPrefix(s.Text, "SELECT"):
		if last.Type == tns.Clob {
			last.Type = tns.Text
		}
		return tns.Result{Columns: []tns.Column{{Name: "A", Type: last.Type}}, Rows: [][][]byte{row, row, row}}, nil
	case strings.HasPrefix(s.Text, "BEGIN"):
		return tns.Result{Returns: true, Rows: [][][]byte{row}}, nil
	}
	return tns.Result{Changed: len(s.Args)}, nil
}

// open returns a pool with one connection.
func open(t *testing.T, login, options string) *sql.DB {
	t.Helper()
	server, err := tns.Listen(t.Context(), echo{})
	ok(t, err)
	db := sql.OpenDB(goora.NewConnector(fmt.Sprintf("oracle://%s@%s/service?%s", login, server.Address(), options)))
	db.SetMaxOpenConns(1)
	t.Cleanup(func() {
		_ = db.Close() // the server may have ended the session
		ok(t, server.Close())
	})
	return db
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func hasCode(t *testing.T, err error, code int) {
	t.Helper()
	if e, found := errors.AsType[*network.OracleError](err); !found || e.ErrCode != code {
		t.Errorf("got the error %v, want ORA-%05d", err, code)
	}
}

func TestLogin(t *testing.T) {
	ok(t, open(t, "me:secret", "").PingContext(t.Context()))
	for _, login := range []string{"me:Secret", "me:secret2", "me", "you:secret"} {
		hasCode(t, open(t, login, "").PingContext(t.Context()), 1017)
	}
}

// TestValues sends each value twice through one prepared query, and fetches it in several ways.
func TestValues(t *testing.T) {
	long := bytes.Repeat([]byte{0, 0xFE, 0xFF}, 40000)
	type pair struct{ send, want any }
	pairs := []pair{
		{"", nil},
		{"é🔑", "é🔑"},
		{strings.Repeat("x", 5000), strings.Repeat("x", 5000)},
		{goora.Clob{String: "é🔑", Valid: true}, "é🔑"},
		{long[:252], long[:252]},
		{long[:253], long[:253]},
		{goora.Blob{Data: long}, long},
		{goora.Blob{}, nil},
		{0.5, "0.5"},
		{-123.045, "-123.045"},
		{uint64(math.MaxUint64), "18446744073709551615"},
		{time.Date(2027, 1, 4, 12, 0, 0, 5000, time.FixedZone("", 3600)), "2027-01-04 11:00:00.000005 +0000 UTC"},
	}
	for _, n := range []int64{math.MinInt64, -101, -100, -1, 0, 1, 99, 100, 10001, math.MaxInt64} {
		pairs = append(pairs, pair{n, fmt.Sprint(n)})
	}
	for _, options := range []string{"", "PREFETCH_ROWS=1", "LOB+FETCH=POST"} {
		db := open(t, "me:secret", options)
		for _, p := range pairs {
			stmt, err := db.PrepareContext(t.Context(), "SELECT :1 FROM DUAL")
			ok(t, err)
			for range 2 {
				if got := column(t, stmt, p.send); !reflect.DeepEqual(got, []any{p.want, p.want, p.want}) {
					t.Errorf("with %q, sent %.50v and got %.50v, want %.50v three times", options, p.send, got, p.want)
				}
			}
			ok(t, stmt.Close()) //nolint:sqlclosecheck // the loop goes on
		}
	}
}

// column returns a query's values, with times as text.
func column(t *testing.T, stmt *sql.Stmt, arg any) (values []any) {
	t.Helper()
	rows, err := stmt.QueryContext(t.Context(), arg)
	ok(t, err)
	defer rows.Close()
	for rows.Next() {
		var value any
		ok(t, rows.Scan(&value))
		switch v := value.(type) {
		case time.Time:
			value = v.UTC().String()
		case []byte:
			if v == nil {
				value = nil
			}
		}
		values = append(values, value)
	}
	ok(t, rows.Err())
	return values
}

func TestPreparedWrites(t *testing.T) {
	db := open(t, "me:secret", "")
	insert, err := db.PrepareContext(t.Context(), "INSERT INTO t VALUES (:1)")
	ok(t, err)
	defer insert.Close()
	call, err := db.PrepareContext(t.Context(), "BEGIN :1 := f(:2); END;")
	ok(t, err)
	defer call.Close()
	for n := 2; n < 5; n++ {
		result, err := insert.ExecContext(t.Context(), make([]int64, n))
		ok(t, err)
		changed, _ := result.RowsAffected()
		var returned int
		_, err = call.ExecContext(t.Context(), sql.Out{Dest: &returned}, n)
		ok(t, err)
		if int(changed) != n || returned != n {
			t.Errorf("the insert changed %d rows and the call returned %d, want %d", changed, returned, n)
		}
	}
}

func TestLeakedCursors(t *testing.T) {
	tx, err := open(t, "me:secret", "").BeginTx(t.Context(), nil)
	ok(t, err)
	defer tx.Rollback()
	for i := 0; i <= 300 && err == nil; i++ {
		_, err = tx.QueryContext(t.Context(), "SELECT :1 FROM DUAL", 1) //nolint:rowserrcheck,sqlclosecheck // the leak
	}
	hasCode(t, err, 1000)
}

// TestUnknownCall sends an id of 16 bytes as an array, which go-ora binds as a PL/SQL table.
func TestUnknownCall(t *testing.T) {
	hasCode(t, open(t, "me:secret", "").QueryRowContext(t.Context(), "SELECT :1 FROM DUAL", [16]byte{}).Err(), 3137)
}
