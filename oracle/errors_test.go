package oracle_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/sijms/go-ora/v2/network"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/oracle"
)

// TestClassifyValues covers the driver's own errors and the server's error numbers.
func TestClassifyValues(t *testing.T) {
	db, err := oracle.Open("oracle://me:secret@" + storetest.ClosedAddress(t) + "/service")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	values := storetest.Values{
		dialect.Conflict:  {fmt.Errorf("%w: %w", oracle.ErrSurfaceWaits, network.NewOracleError(1013))},
		dialect.Transient: {db.PingContext(t.Context()), &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}},
		dialect.OutcomeUnknown: {
			driver.ErrBadConn, network.ErrConnReset, io.EOF, io.ErrUnexpectedEOF, fmt.Errorf("%w: %w", context.Canceled, sql.ErrTxDone),
			&net.OpError{Op: "read", Net: "tcp", Err: os.ErrDeadlineExceeded}, &net.OpError{Op: "write", Net: "tcp", Err: net.ErrClosed},
		},
	}
	storetest.Add(values, func(n int) error { return network.NewOracleError(n) }, map[dialect.Class][]int{
		dialect.Duplicate:      {1},
		dialect.Conflict:       {54, 60, 1453, 1466, 1555, 4068, 8103, 8177, 30006, 63300, 63302},
		dialect.ReadOnly:       {1456, 16000, 28194},
		dialect.Missing:        {904, 942, 14400},
		dialect.Transient:      {18, 20, 257, 1033, 1034, 1109, 1591, 1653, 1658, 2391, 2392, 2394, 2396, 2399, 4036, 7454, 7455, 12514, 12516, 12528, 12541, 30036},
		dialect.OutcomeUnknown: {28, 603, 1012, 1013, 1089, 1092, 3106, 3111, 3113, 3114, 3120, 3124, 3135, 3137, 3146, 3147, 12537, 12571, 12592, 25408},
		dialect.Other:          {0, 900, 911, 933, 955, 1017, 1031, 1400, 1438, 1745, 1795, 2014, 2290, 12899, 28000},
	})
	values.Check(t, oracle.New())
}

// TestOverLimit checks that OverLimit is true only for work that is too large, and not for a lock wait or a busy
// server.
func TestOverLimit(t *testing.T) {
	for want, numbers := range map[bool][]int{
		true:  {40, 41, 2393, 2395, 7455, 30027, 30036, 56720, 56721, 56722, 56723, 56733, 56734, 56735},
		false: {18, 54, 1013, 2391, 2396, 2399, 7454, 30006},
	} {
		for _, n := range numbers {
			err := fmt.Errorf("purge: %w", network.NewOracleError(n))
			if got, class := batchsize.OverLimit(t.Context(), engine.New(nil, bound(t, usual)), err), oracle.New().Classify(err); got != want || class == dialect.Other {
				t.Errorf("ORA-%05d: OverLimit is %t and the class %v, want %t and a known class", n, got, class, want)
			}
		}
	}
}

// TestIdleSessions checks that a call skips sessions that IDLE_TIME has ended, up to a limit.
func TestIdleSessions(t *testing.T) {
	r, db, store := recording(t)
	for idle, fails := range map[int]bool{2: false, 1000: true} {
		r.fail = func(string) error {
			if idle--; idle >= 0 {
				return network.NewOracleError(2396)
			}
			return nil
		}
		if _, err := store.Extend(t.Context(), db, dialect.Lease{Owner: "me"}, time.Hour); (err != nil) != fails {
			t.Errorf("with %d idle sessions left Extend returned %v, want an error: %t", idle, err, fails)
		}
	}
}

// TestRecordDuplicate checks that Record reports a known id and returns other errors.
func TestRecordDuplicate(t *testing.T) {
	r, db, store := recording(t)
	tx, err := db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Rollback() }()
	for _, c := range []struct {
		err   error
		fresh bool
		fails bool
	}{
		{nil, true, false},
		{network.NewOracleError(1), false, false},
		{network.NewOracleError(60), false, true},
	} {
		r.fail = func(string) error { return c.err }
		fresh, err := store.Record(t.Context(), tx, "c", "m")
		if fresh != c.fresh || (err != nil) != c.fails {
			t.Errorf("after %v Record returned %t, %v; want %t, and an error: %t", c.err, fresh, err, c.fresh, c.fails)
		}
	}
}

// TestMigrateIsOneOfMany checks that Migrate skips what another process has done, and retries when that process blocks
// it.
func TestMigrateIsOneOfMany(t *testing.T) {
	r, db, store := recording(t)
	r.answer = answer(t, store)
	busy := 2
	r.fail = func(text string) error {
		switch {
		case strings.HasPrefix(text, "CREATE TABLE"):
			return network.NewOracleError(955)
		case strings.HasPrefix(text, "CREATE INDEX") && busy > 0:
			busy--
			return network.NewOracleError(54)
		case strings.HasPrefix(text, "CREATE INDEX"):
			return network.NewOracleError(1408)
		case strings.HasPrefix(text, "INSERT"):
			return network.NewOracleError(1)
		}
		return nil
	}
	if _, err := store.Migrate(t.Context(), db); ignore(err) != nil {
		t.Error(err)
	}
	if busy > 0 {
		t.Error("Migrate did not retry the index that was busy")
	}
	r.fail = func(string) error { return network.NewOracleError(1031) }
	if _, err := store.Migrate(t.Context(), db); err == nil {
		t.Error("Migrate succeeded without the privilege, want an error")
	}
}
