package sqlserver_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/sqlserver"
)

// TestReviseSends checks that Revise writes the keys' rows in the order of the runs, before it inserts the messages. It
// must run a query only if a revision is specified.
func TestReviseSends(t *testing.T) {
	reviser := bind(t).(dialect.Reviser)
	message := func(key string, hash int64) dialect.Message {
		return dialect.Message{
			Headers: "{}", Key: sql.Null[string]{V: key, Valid: true}, KeyHash: sql.Null[int64]{V: hash, Valid: true},
		}
	}
	messages := []dialect.Message{message("b", 2), message("a", 1), message("b", 2)}
	runs := []dialect.Run{{Key: "a", KeyHash: 1, Messages: []int{1}}, {Key: "b", KeyHash: 2, Messages: []int{0, 2}}}
	r := &recorder{}
	if refusal, err := reviser.Revise(t.Context(), r, messages, runs); err != nil || refusal != nil {
		t.Fatalf("Revise returned %v, %v, want no refusal and no error", refusal, err)
	}
	want := []string{"SET XACT_ABORT OFF;", "UPDATE k SET revision", "INSERT INTO [outbox] "}
	if len(r.queries) != len(want) {
		t.Fatalf("got the queries %q, want %q", r.queries, want)
	}
	for i, text := range want {
		if !strings.Contains(r.queries[i], text) {
			t.Errorf("query %d is %q, want %q", i, r.queries[i], text)
		}
	}
	if got, want := fmt.Sprint(r.args[1]...), `[{"n":0,"h":1,"k":"61","r":1},{"n":1,"h":2,"k":"62","r":2}]`; got != want {
		t.Errorf("arguments %s, want %s", got, want)
	}
	var list []struct{ Revision int64 }
	if err := json.Unmarshal([]byte(r.args[2][0].(mssql.VarCharMax)), &list); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(list); got != "[{1} {0} {0}]" {
		t.Errorf("each row's count of later messages with its key is %s, want 1, 0, 0", got)
	}
	// A row that another session has just created is not an error.
	duplicate := mssql.Error{Number: 2627, All: []mssql.Error{{Number: 2627}}}
	r = &recorder{err: duplicate, times: 1}
	if _, err := reviser.Revise(t.Context(), r, messages, runs); err != nil || len(r.queries) != len(want)+1 || r.queries[0] != r.queries[1] {
		t.Errorf("after a duplicate key row Revise sent %q and returned %v, want one retry and no error", r.queries, err)
	}
	// Nor are two such rows.
	r = &recorder{err: duplicate, times: 2}
	if _, err := reviser.Revise(t.Context(), r, messages, runs); err != nil {
		t.Errorf("after two lost races Revise returned %v, want no error", err)
	}
	// A row outside the snapshot is a conflict, because the update would miss it.
	r = &recorder{err: duplicate}
	_, err := reviser.Revise(t.Context(), r, messages, runs)
	if got := sqlserver.New().Classify(err); got != dialect.Conflict || len(r.queries) != 4 {
		t.Errorf("with a row outside the snapshot Revise sent %q and returned %v (%v), want a conflict after two tries of the list and two of its first key", r.queries, err, got)
	}
	// Given revisions are compared before any update.
	r = &recorder{}
	runs[1].First = 4
	if _, err := reviser.Revise(t.Context(), r, messages, runs); err == nil || len(r.queries) != 1 {
		t.Errorf("in a transaction that cannot read Revise sent %q and returned %v, want an error after one query", r.queries, err)
	}
	if _, err := reviser.Advance(t.Context(), &recorder{}, "me", dialect.Revision{Key: "a", KeyHash: 1, Number: 1}); err == nil {
		t.Error("Advance succeeded in a transaction that cannot read, want an error")
	}
}
