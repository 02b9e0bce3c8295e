package integration_test

import (
	"context"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/step"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestOverLimit(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		slow := `SELECT /*+ MAX_EXECUTION_TIME(1) */ 1 FROM {lane} WHERE SLEEP(3600)`
		if f.isMariaDB() {
			slow = `SET STATEMENT max_statement_time = 0.001 FOR ` + slow
		}
		err := f.DB.QueryRowContext(t.Context(), f.SQL(slow)).Scan(new(int))
		if !step.OverLimit(t.Context(), f.Store, err) {
			t.Errorf("%v is not over the limit", err)
		}
	})
}

func TestPoolStaysWithinConnectionLimit(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		user := "u" + storetest.Random()
		f.Exec("CREATE USER " + user + " IDENTIFIED BY 'secret' WITH MAX_USER_CONNECTIONS 2")
		t.Cleanup(func() { _, _ = f.Plain.ExecContext(context.WithoutCancel(t.Context()), "DROP USER "+user) })
		db := f.Open(withUser(f.DSN, user, "secret", ""))
		f.OK(db.PingContext(t.Context()))
		var calls sync.WaitGroup
		for range 6 {
			calls.Go(func() {
				if _, err := db.ExecContext(t.Context(), `DO SLEEP(0.05)`); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
	})
}

// A step that times out after its insert must leave no copy behind.
func TestPartitionDoneInSmallerSteps(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.InsertRun("k", 20)
		lane := dialect.LaneOfKey(dialect.KeyHash("k"), lanes)
		rows, err := f.Store.Ready(t.Context(), f.DB, lane, 0, dialect.Limit{Rows: 20})
		f.OK(err)
		s := dialect.Settlement{Archive: true}
		for i := range rows {
			s.Published = append(s.Published, rows[i].Ref())
		}
		f.Settle(f.Claim(lane, "me"), s)
		// The trigger follows the old table, and counts the rows of one statement.
		f.Exec(`CREATE TRIGGER {schema}.slow BEFORE DELETE ON {done} FOR EACH ROW BEGIN
			SET @n = IF(@at <=> NOW(6), @n + 1, 1), @at = NOW(6);
			IF @n > 5 THEN SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 3024; END IF;
			END`)
		_, err = f.Store.(dialect.Partitioner).PartitionDone(t.Context(), f.DB)
		f.OK(err)
		f.Is("rows", f.Count(`SELECT COUNT(*) FROM {done}`), 20)
	})
}
