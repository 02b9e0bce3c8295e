package integration_test

import (
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlserver"
)

// TestReviseSnapshot creates a key's row after the caller's SNAPSHOT transaction began.
// Neither producer nor consumer may proceed without seeing it.
func TestReviseSnapshot(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		reviser := f.Store.(dialect.Reviser)
		key := storetest.Key(0)
		at := dialect.Revision{Key: key, KeyHash: dialect.KeyHash(key), Number: 1}
		steps := map[string]func(tx *sql.Tx) error{
			"Revise": func(tx *sql.Tx) error {
				runs := []dialect.Run{{Key: key, KeyHash: at.KeyHash, Messages: []int{0}}}
				_, err := reviser.Revise(t.Context(), tx, []dialect.Message{storetest.Message("m", key)}, runs)
				return err
			},
			"Advance": func(tx *sql.Tx) error {
				_, err := reviser.Advance(t.Context(), tx, "me", at)
				return err
			},
			"SetProgress": func(tx *sql.Tx) error { return reviser.SetProgress(t.Context(), tx, "me", at) },
		}
		for name, step := range steps {
			f.Exec(`DELETE FROM {revision}`)
			f.Exec(`DELETE FROM {progress}`)
			late, err := f.DB.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelSnapshot})
			f.OK(err)
			var n int64
			_, err = sqlstore.QueryRow(t.Context(), late, []any{&n}, f.SQL(`SELECT COUNT(*) FROM {meta}`)) // takes the snapshot
			f.OK(err)
			first := f.Begin()
			f.OK(step(first))
			f.OK(first.Commit())
			f.Is(name, sqlserver.New().Classify(step(late)), dialect.Conflict)
			f.OK(late.Rollback())
		}
	})
}
