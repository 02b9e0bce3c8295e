package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
)

func TestOverLimit(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		slow := `SELECT /*+ MAX_EXECUTION_TIME(1) */ 1 FROM {lane} WHERE SLEEP(3600)`
		if f.isMariaDB() {
			slow = `SET STATEMENT max_statement_time = 0.001 FOR ` + slow
		}
		err := f.DB.QueryRowContext(t.Context(), f.SQL(slow)).Scan(new(int))
		if !batchsize.OverLimit(t.Context(), f.Resolved(), err) {
			t.Errorf("OverLimit(%v) is false, want true", err)
		}
	})
}

func TestPoolStaysWithinConnectionLimit(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		_, dsn := f.newUser("WITH MAX_USER_CONNECTIONS 2")
		enginetest.RunAtOnce(t, f.Open(dsns.WithDatabase(dsn, "")), `DO SLEEP(0.05)`)
	})
}
