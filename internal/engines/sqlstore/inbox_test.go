package sqlstore

import (
	"context"
	"database/sql"
	"slices"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
)

// laggingInbox is an inbox whose reads see only some of its records.
type laggingInbox struct {
	Recorder
	records, seen []string
}

func (in *laggingInbox) insert(_ context.Context, _ dialect.Tx, _ string, ids []string) (bool, error) {
	if slices.Contains(Among(ids, in.records), true) {
		return false, nil
	}
	in.records = append(in.records, ids...)
	return true, nil
}

func (in *laggingInbox) Record(ctx context.Context, tx dialect.Tx, consumer, id string) (bool, error) {
	return in.insert(ctx, tx, consumer, []string{id})
}

func (in *laggingInbox) RecordedAll(_ context.Context, _ *sql.Tx, _ string, ids []string) ([]bool, error) {
	return Among(ids, in.seen), nil
}

func TestRecordTogetherFindsEveryDuplicate(t *testing.T) {
	ids := []string{"a", "b", "c", "d"}
	want := []bool{false, true, false, true}
	for _, seen := range [][]string{nil, {"a"}, {"a", "c"}} {
		in := &laggingInbox{records: []string{"a", "c"}, seen: seen}
		fresh, err := RecordTogether(t.Context(), in, in.insert, new(sql.Tx), "billing", ids)
		if err != nil || !slices.Equal(fresh, want) || len(in.records) != len(ids) {
			t.Errorf("the read sees %v: got %v, the records %v and the error %v, want %v and all records", seen, fresh, in.records, err, want)
		}
	}
}
