package integration_test

import (
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
)

// Two serializable handlers follow the same record, and add theirs to the same page of the index.
func TestWitnessCausesNoConflict(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`INSERT INTO {inbox} (consumer, message_id) VALUES ('me', 'a')`)
		w := dialect.Witness{Lease: f.Claim(1, "me"), Consumer: "me", IDs: []string{"a"}}
		var open []*sql.Tx
		for _, id := range []string{"b", "c"} {
			tx, err := f.DB.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelSerializable})
			f.OK(err)
			_, err = f.Store.(optional.VerifyingRecorder).RecordAfter(t.Context(), tx, w, id)
			f.OK(err)
			open = append(open, tx)
		}
		f.OK(f.Store.Release(t.Context(), f.DB, w.Lease)) // they have not locked the lane
		for _, tx := range open {
			f.OK(tx.Commit())
		}
	})
}
