package pool

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

// fill leaves n idle connections in db.
func fill(t *testing.T, db *sql.DB, n int) {
	t.Helper()
	for range n {
		c, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
}

func TestRenewalsHaveARateLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for size, pause := range map[int]time.Duration{2: time.Second, 20: 10 * time.Second, 100: 10 * time.Second} {
			db, _ := open(t, 100)
			db.SetMaxOpenConns(size)
			db.SetMaxIdleConns(size)
			renewals := func(failures int, apart time.Duration) (n int) {
				for range failures {
					time.Sleep(apart)
					fill(t, db, size)
					Renew(t.Context(), engine.New(nil, nil), db)
					if db.Stats().Idle == 0 {
						n++
					}
				}
				return n
			}
			for range 2 {
				if n := renewals(3, 0); n != 3 {
					t.Errorf("a pool of %d is renewed after %d of the first 3 failures, want all", size, n)
				}
				renewals(50, 0) // uses up the burst
				if n := renewals(50, pause/10); n != 5 {
					t.Errorf("a pool of %d is renewed %d times in %v, want 5", size, n, 5*pause)
				}
				time.Sleep(time.Hour)
			}
		}
	})
}

func TestRetiringSharesTheRateLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		db, _ := open(t, 1)
		retired := func(failures int, apart time.Duration) (n int) {
			for range failures {
				time.Sleep(apart)
				if Retire(db) {
					n++
				}
			}
			return n
		}
		if n := retired(1000, 0); n != 61 {
			t.Errorf("%d connections are retired at once, want 61", n)
		}
		if n := retired(1000, 10*time.Millisecond); n != 20 {
			t.Errorf("%d connections are retired in the next 10s, want 20", n)
		}
		fill(t, db, 1)
		Renew(t.Context(), engine.New(nil, nil), db)
		if db.Stats().Idle == 0 {
			t.Error("the pool is renewed although it is over its rate limit")
		}
	})
}

// readOnlyLender counts the renewals of a lender whose new connections only read.
type readOnlyLender struct {
	optional.Borrower
	renewals int
}

func (l *readOnlyLender) RenewLender(context.Context, *sql.DB) (closed int, futile bool) {
	l.renewals++
	return 0, true
}

func TestFutileRenewalsPause(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		db, _ := open(t, 1)
		lender := new(readOnlyLender)
		for range 100 {
			Renew(t.Context(), lender, db)
			time.Sleep(100 * time.Millisecond)
		}
		if lender.renewals != 5 {
			t.Errorf("got %d renewals in 10s, want 5", lender.renewals)
		}
	})
}
