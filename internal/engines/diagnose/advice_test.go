package diagnose_test

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

func TestAdvisor(t *testing.T) { bubble.Test(t, testAdvisor) }

func testAdvisor(t *testing.T) {
	type query = func(context.Context, dialect.DB) error
	var advisor diagnose.Advisor
	// expect runs first, and then a query that warns.
	expect := func(limit time.Duration, first query, want string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		var found diagnose.Report
		found.Advise("keys", first)
		found.Advise("policies", func(ctx context.Context, _ dialect.DB) error {
			found.Warnf("(a policy)")
			return ctx.Err()
		})
		began := time.Now()
		err := advisor.Run(ctx, nil, &found)
		if got := fmt.Sprint(time.Since(began), found.Warnings); err != nil || got != want {
			t.Errorf("got %s and the error %v, want %s", got, err, want)
		}
	}
	returns := func(err error) query { return func(context.Context, dialect.DB) error { return err } }
	hangs := func(ctx context.Context, _ dialect.DB) error {
		<-ctx.Done()
		return driver.ErrBadConn
	}
	const cannot = " [cannot look for keys, so check that there are none: "
	const slow = cannot + "the query takes too long (a policy)]"

	expect(time.Minute, returns(errors.New("denied")), "0s"+cannot+"denied (a policy)]")
	expect(2*time.Second, hangs, "1s"+slow) // one caller's haste pauses nothing
	expect(time.Minute, hangs, "5s"+slow)
	time.Sleep(time.Hour - time.Second)
	expect(time.Minute, hangs, "0s"+slow)
	time.Sleep(time.Second)
	expect(time.Minute, returns(nil), "0s [(a policy)]")
}

func TestRepaired(t *testing.T) {
	const unfinished = "cannot look for keys"
	before := dialect.Inspection{Problems: []string{"lanes"}, Warnings: []string{"key", "counter", unfinished}}
	for left, want := range map[string]string{"key": "[lanes counter]", unfinished: "[lanes]"} {
		if got := fmt.Sprint(diagnose.Repaired(before, dialect.Inspection{Warnings: []string{left}})); got != want {
			t.Errorf("with the warning %q left, got %s, want %s", left, got, want)
		}
	}
}
