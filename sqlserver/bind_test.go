package sqlserver_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlserver"
)

// recorder is a transaction that records its statements. It converts arguments as the driver
// does.
type recorder struct {
	queries []string
	args    [][]any
	err     error
	times   int // how often to return err; 0 means always
}

func (r *recorder) ExecContext(_ context.Context, query string, args ...any) (sql.Result, error) {
	for i := range args {
		nv := driver.NamedValue{Ordinal: i + 1, Value: args[i]}
		if err := new(mssql.Conn).CheckNamedValue(&nv); err != nil {
			return nil, err
		}
		if !typed(nv.Value) {
			return nil, fmt.Errorf("argument %d is a %T, which no column matches", i+1, args[i])
		}
		args[i] = nv.Value
	}
	r.queries, r.args = append(r.queries, query), append(r.args, args)
	if r.times > 0 && len(r.queries) > r.times {
		return driver.ResultNoRows, nil
	}
	return driver.ResultNoRows, r.err
}
func (*recorder) Commit() error   { return errors.New("commit is the caller's") }
func (*recorder) Rollback() error { return errors.New("rollback is the caller's") }

// typed reports whether the driver sends v with a column's type, even if v is NULL.
func typed(v any) bool {
	switch v.(type) {
	case int32, int64, sql.NullInt64, []byte, string, mssql.VarCharMax, mssql.NVarCharMax:
		return true
	}
	return false
}

func bind(t *testing.T) dialect.Store {
	t.Helper()
	return storetest.Bound(t, sqlserver.New(), dialect.Tables{Prefix: "outbox", Lanes: 16})
}

// TestInsertSends checks that Insert sends one ordered ASCII list each for ready and delayed
// messages, and distinguishes NULL from empty.
func TestInsertSends(t *testing.T) {
	id := [16]byte{0x01, 0x98, 15: 0xff}
	full := dialect.Message{
		Lane: 7, ID: id, Topic: "t\x00ä ", Type: "y", ContentType: "c", Headers: `{"ü":"\u0000"}`, Replay: 3, Revision: math.MaxInt64,
		Key: sql.Null[string]{V: "Kéy'\"", Valid: true}, KeyHash: sql.Null[int64]{V: math.MinInt64, Valid: true},
		Payload: []byte{0, 255, '\''},
	}
	empty := dialect.Message{Headers: "{}", Payload: []byte{}, Key: sql.Null[string]{Valid: true}, KeyHash: sql.Null[int64]{V: 1, Valid: true}}
	none := dialect.Message{Headers: "{}"}
	later := dialect.Message{Headers: "{}", Delay: 1500 * time.Nanosecond}
	r := &recorder{}
	if err := bind(t).Insert(t.Context(), r, []dialect.Message{full, later, empty, none}); err != nil {
		t.Fatal(err)
	}
	if len(r.queries) != 2 || !strings.Contains(r.queries[0], "INSERT INTO [outbox] ") || !strings.Contains(r.queries[1], "INSERT INTO [outbox_parked] ") {
		t.Fatalf("got the queries %q, want one insert each into ready and parked", r.queries)
	}
	lists := make([][]map[string]any, 2)
	for i, args := range r.args {
		text, ok := args[0].(mssql.VarCharMax)
		if len(args) != 1 || !ok {
			t.Fatalf("got the arguments %#v, want one VarCharMax", args)
		}
		for _, c := range []byte(text) {
			if c < ' ' || c > '~' {
				t.Fatalf("%q is not ASCII", text)
			}
		}
		d := json.NewDecoder(strings.NewReader(string(text)))
		d.UseNumber()
		if err := d.Decode(&lists[i]); err != nil {
			t.Fatal(err)
		}
	}
	x := func(s string) string { return hex.EncodeToString([]byte(s)) }
	ready := lists[0]
	for i, want := range []map[string]any{
		{
			"n": "0", "lane": "7", "id": hex.EncodeToString(id[:]), "topic": x(full.Topic), "key": x(full.Key.V), "hash": "-9223372036854775808",
			"type": x("y"), "content_type": x("c"), "payload": "00ff27", "headers": x(full.Headers), "revision": "9223372036854775807", "replay": "3", "delay": "0",
		},
		{"n": "1", "key": "", "hash": "1", "payload": "", "revision": "<nil>"},
		{"n": "2", "key": "<nil>", "hash": "<nil>", "payload": "<nil>"},
	} {
		for name, value := range want {
			if got := fmt.Sprint(ready[i][name]); got != value {
				t.Errorf("message %d: %s is %q, want %q", i, name, got, value)
			}
		}
	}
	if len(ready) != 3 || len(lists[1]) != 1 || fmt.Sprint(lists[1][0]["delay"]) != "2" {
		t.Errorf("got the lists %v, want three ready messages and one with a delay of 2 µs", lists)
	}
}

// TestInsertCuts checks that Insert splits large batches and sends nothing for an empty one.
func TestInsertCuts(t *testing.T) {
	store := bind(t)
	for name, c := range map[string]struct{ rows, size, want int }{
		"None":  {0, 0, 0},
		"One":   {1, 8 << 20, 1},
		"Rows":  {2500, 1, 3},
		"Bytes": {9, 1 << 20, 3},
		"Even":  {1000, 10, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := &recorder{}
			messages := make([]dialect.Message, c.rows)
			for i := range messages {
				messages[i].Payload = make([]byte, c.size)
			}
			if err := store.Insert(t.Context(), r, messages); err != nil {
				t.Fatal(err)
			}
			if len(r.queries) != c.want {
				t.Errorf("%d statements, want %d", len(r.queries), c.want)
			}
		})
	}
	r := &recorder{err: errors.New("no")}
	if err := store.Insert(t.Context(), r, make([]dialect.Message, 3000)); !errors.Is(err, r.err) || len(r.queries) != 1 {
		t.Errorf("Insert returned %v after %d statements, want it to stop at the first error", err, len(r.queries))
	}
}

// TestRecordTellsDuplicates checks that Record distinguishes duplicates from other errors. It must also distinguish ids
// that the server compares as equal.
func TestRecordTellsDuplicates(t *testing.T) {
	store := bind(t)
	for number, want := range map[int32]string{0: "true", 2627: "false", 2601: "false", 1205: "error", 547: "error"} {
		r := &recorder{}
		if number != 0 {
			r.err = fmt.Errorf("exec: %w", mssql.Error{Number: number, All: []mssql.Error{{Number: number}}})
		}
		fresh, err := store.Record(t.Context(), r, "consumer", "id")
		got := fmt.Sprint(fresh)
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("after server error %d, Record returned %s, want %s", number, got, want)
		}
		if len(r.queries) != 1 || !strings.Contains(r.queries[0], "SET XACT_ABORT OFF;") {
			t.Errorf("got the queries %q, want one that turns XACT_ABORT off", r.queries)
		}
	}
	r := &recorder{}
	for _, id := range []string{"a", "a\x00", "A", "a ", ""} {
		if _, err := store.Record(t.Context(), r, "consumer", id); err != nil {
			t.Fatal(err)
		}
	}
	seen := make(map[string]bool)
	for _, args := range r.args {
		if hash, ok := args[1].([]byte); !ok || len(hash) != 32 || seen[string(hash)] {
			t.Errorf("got the arguments %#v, want a distinct hash of 32 bytes", args)
		} else {
			seen[string(hash)] = true
		}
	}
}

// TestDriverKeepsTypes checks that arguments keep their types. The driver declares parameters
// by them, and a mismatch would make the server convert the column.
func TestDriverKeepsTypes(t *testing.T) {
	for _, v := range []any{
		int32(5), int64(5), []byte{}, []byte(nil), []byte{1}, mssql.NVarCharMax("x"), mssql.VarCharMax("x"), "name",
	} {
		nv := driver.NamedValue{Ordinal: 1, Value: v}
		if err := new(mssql.Conn).CheckNamedValue(&nv); err != nil {
			t.Errorf("%T: %v", v, err)
		} else if !reflect.DeepEqual(nv.Value, v) {
			t.Errorf("the driver turns %#v into %#v, want no change", v, nv.Value)
		}
	}
	// The store never binds nil or sql.Null, because both lose their type.
	nv := driver.NamedValue{Ordinal: 1, Value: nil}
	if err := new(mssql.Conn).CheckNamedValue(&nv); err != nil || nv.Value != nil {
		t.Errorf("the driver turns nil into %#v, %v, want nil", nv.Value, err)
	}
}

// TestMicros checks that durations are rounded up.
func TestMicros(t *testing.T) {
	for d, want := range map[time.Duration]int64{
		0: 0, 1: 1, 1000: 1, 1001: 2, -1: 0, -1001: -1, time.Hour: 3_600_000_000, math.MaxInt64: 9_223_372_036_854_776, math.MinInt64: -9_223_372_036_854_775,
	} {
		if got := sqlserver.Micros(d); got != want {
			t.Errorf("Micros(%d ns) = %d, want %d", d, got, want)
		}
	}
}

// TestSplitMicros repeats the statements' duration arithmetic. Each part must fit DATEADD's
// int. T-SQL's / and % truncate towards zero, like Go's.
func TestSplitMicros(t *testing.T) {
	for _, n := range []int64{0, 1, -1, 999_999, 1_000_000, 86_400_000_000, -86_400_000_001, math.MaxInt64 / 1000, math.MinInt64 / 1000, 2_208_988_800_000_001} {
		micros, seconds, days := n%1_000_000, n/1_000_000%86_400, n/1_000_000/86_400
		for _, part := range []int64{micros, seconds, days} {
			if part > math.MaxInt32 || part < math.MinInt32 {
				t.Errorf("splitting %d microseconds gives the part %d, want it to fit an int", n, part)
			}
		}
		if sum := micros + 1_000_000*(seconds+86_400*days); sum != n {
			t.Errorf("the parts of %d microseconds add up to %d, want the same number", n, sum)
		}
	}
}
