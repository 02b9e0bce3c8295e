package sqlite_test

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

// TestProcesses runs producers, relays and an operator in three processes on one file. There
// must be no errors, one owner per epoch, and each message published once in key order. The
// third process uses deferred transactions. Idle loops pause as a relay does: SQLite's waiters
// poll, so a busy loop could starve one beyond busy_timeout.
func TestProcesses(t *testing.T) {
	level.Long(t, "runs three processes under load")
	if name := os.Getenv("OUTBOX_TEST_DSN"); name != "" {
		process(t, name, os.Getenv("OUTBOX_TEST_NAME"))
		return
	}
	f := fresh(t, 4)
	// Workers log here before they settle, which gives one global order.
	f.Exec(`CREATE TABLE published (n INTEGER PRIMARY KEY AUTOINCREMENT, lane, epoch, owner, key, seq, id)`)
	name, err := sqlite.DSN(f.DSN + "?" + patient)
	f.OK(err)
	self, err := os.Executable()
	f.OK(err)
	var ends []func()
	for i, name := range []string{name, name, f.DSN + "?" + patient} {
		child := exec.CommandContext(t.Context(), self, "-test.run=^TestProcesses$", "-test.v")
		child.Env = append(os.Environ(), "OUTBOX_TEST_DSN="+name, fmt.Sprint("OUTBOX_TEST_NAME=", i))
		stdin, err := child.StdinPipe() // closing it stops the process
		f.OK(err)
		var output strings.Builder
		child.Stdout, child.Stderr = &output, &output
		f.OK(child.Start())
		end := sync.OnceFunc(func() {
			if err := errors.Join(stdin.Close(), child.Wait()); err != nil {
				t.Errorf("process %d: %v\n%s", i, err, output.String())
			}
		})
		defer end() // shows why a process made no progress
		ends = append(ends, end)
	}
	const want = 3 * perProcess
	for n := int64(0); n < want; {
		before := n
		await.True(t, "more published messages", func() bool {
			n = f.Count(`SELECT count(*) FROM {done}`)
			return n > before
		})
	}
	for _, end := range ends {
		end()
	}
	f.Is("published, and their ids", f.one(`SELECT count(*), count(DISTINCT id) FROM published`), fmt.Sprint(want, want))
	f.Is(
		"ready, parked, done", f.one(`SELECT (SELECT count(*) FROM {ready}), (SELECT count(*) FROM {parked}), (SELECT count(*) FROM {done})`),
		fmt.Sprint(0, 0, want))

	f.Is("epochs with two owners", f.List(`SELECT lane, epoch FROM published GROUP BY lane, epoch HAVING count(DISTINCT owner) > 1`), "[]")
	f.Is(
		"out of order", f.List(`SELECT n FROM (SELECT n, seq, max(seq) OVER (PARTITION BY key ORDER BY n ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before
		FROM published WHERE key IS NOT NULL) WHERE seq < before`), "[]")

	f.Is("integrity", f.one(`PRAGMA integrity_check`), "ok")
	// Any process may publish, but all three must have written concurrently.
	f.Is(
		"messages of each process", f.List(`SELECT count(*) FROM {done} GROUP BY id >= x'000F4240', id >= x'001E8480'`),
		[]string{fmt.Sprint(perProcess), fmt.Sprint(perProcess), fmt.Sprint(perProcess)})
}

const perProcess = 80

// process runs a producer, two workers and an operator until standard input closes.
func process(t *testing.T, name, me string) {
	db := openDSN(t, name)
	f := &fixture{Fixture: storetest.Fixture{TB: t, Engine: engine, DB: db, Tables: dialect.Tables{Prefix: odd, Lanes: 4}}}
	f.Bind()
	f.ids = uint32(me[0]-'0') * 1_000_000
	ctx, stop := context.WithCancel(f.Context())
	defer stop()
	errs := make(chan error)
	jobs := 0
	start := func(job func(context.Context) error) {
		jobs++
		go func() { errs <- job(ctx) }()
	}
	start(f.produce)
	for i := range 2 {
		start(func(ctx context.Context) error { return f.work(ctx, fmt.Sprint(me, "/", i)) })
	}
	start(func(ctx context.Context) error {
		for ctx.Err() == nil {
			if _, err := f.Store.Requeue(ctx, db, dialect.Filter{States: []string{dialect.Retry}}, 10); err != nil && ctx.Err() == nil {
				return fmt.Errorf("requeue: %w", err)
			}
			backoff.Sleep(ctx, 50*time.Millisecond)
		}
		return nil
	})
	go func() {
		_, _ = io.Copy(io.Discard, bufio.NewReader(os.Stdin))
		stop()
	}()
	for range jobs {
		if err := <-errs; err != nil {
			t.Error(err)
			stop()
		}
	}
}

// produce inserts messages a few at a time beside a business change.
func (f *fixture) produce(ctx context.Context) error {
	r := rand.New(rand.NewPCG(uint64(f.ids), 0))
	for n := 0; n < perProcess; {
		var messages []dialect.Message
		for range min(1+r.IntN(5), perProcess-n) {
			key := ""
			if k := r.IntN(8); k > 0 {
				key = fmt.Sprint("k", k)
			}
			messages = append(messages, f.message(key))
		}
		tx, err := f.DB.BeginTx(ctx, nil)
		if err != nil {
			return fmt.Errorf("begin: %w", err)
		}
		if err := f.Store.Insert(ctx, tx, messages); err != nil {
			return fmt.Errorf("insert: %w", err)
		}
		if err := tx.Commit(); err != nil {
			return fmt.Errorf("commit: %w", err)
		}
		n += len(messages)
	}
	return nil
}

// work acts as a relay. It fails the first attempt of every fifth message.
func (f *fixture) work(ctx context.Context, me string) error {
	const ttl = 10 * time.Minute
	for ctx.Err() == nil {
		lanes, err := f.Store.Poll(ctx, f.DB, me, 4)
		if err != nil {
			return ignoreEnd(ctx, "poll", err)
		}
		backoff.Sleep(ctx, 10*time.Millisecond)
		for _, lane := range storetest.LanesOf(lanes) {
			epoch, ok, err := f.Store.Claim(ctx, f.DB, lane, me, ttl)
			if err != nil {
				return ignoreEnd(ctx, "claim", err)
			}
			if !ok {
				continue
			}
			lease := dialect.Lease{Lane: lane, Owner: me, Epoch: epoch}
			if err := f.turn(context.WithoutCancel(ctx), lease, ttl); err != nil {
				return err
			}
		}
	}
	return nil
}

func ignoreEnd(ctx context.Context, op string, err error) error {
	if ctx.Err() != nil {
		return nil //nolint:nilerr // it was told to stop
	}
	return fmt.Errorf("%s: %w", op, err)
}

// turn publishes a lane's messages and releases it.
func (f *fixture) turn(ctx context.Context, lease dialect.Lease, ttl time.Duration) error {
	limit := dialect.Limit{Rows: 20}
	for _, parked := range []bool{true, false} {
		var rows []dialect.Row
		var err error
		if parked {
			rows, err = f.Store.Due(ctx, f.DB, lease.Lane, limit)
		} else {
			rows, err = f.Store.Ready(ctx, f.DB, lease.Lane, 0, limit)
		}
		if err != nil {
			return fmt.Errorf("read: %w", err)
		}
		s := dialect.Settlement{Archive: true}
		stuck := make(map[sql.Null[int64]]bool)
		var accepted []dialect.Row
		for _, row := range rows {
			switch {
			case parked:
				s.PublishedParked = append(s.PublishedParked, row.Ref())
				accepted = append(accepted, row)
			case row.Blocked || stuck[row.KeyHash]:
				s.Hold = append(s.Hold, row.Ref())
			case row.ID[3]%5 == 0:
				s.Failed = append(s.Failed, dialect.Failure{Ref: row.Ref(), Attempts: 1, Blocking: true, Delay: 20 * time.Millisecond})
				stuck[row.KeyHash] = row.KeyHash.Valid
			default:
				s.Published = append(s.Published, row.Ref())
				accepted = append(accepted, row)
			}
		}
		for _, row := range accepted {
			_, err := f.DB.ExecContext(ctx, `INSERT INTO published (lane, epoch, owner, key, seq, id) VALUES (?, ?, ?, ?, ?, ?)`,
				lease.Lane, lease.Epoch, lease.Owner, row.Key, row.Seq, row.ID[:])
			if err != nil {
				return fmt.Errorf("publish: %w", err)
			}
		}
		if s.Empty() {
			continue
		}
		if ok, err := f.Store.Settle(ctx, f.DB, lease, ttl, s); err != nil || !ok {
			return fmt.Errorf("settle: %t, %w", ok, err)
		}
		if ok, err := f.Store.Extend(ctx, f.DB, lease, ttl); err != nil || !ok {
			return fmt.Errorf("extend: %t, %w", ok, err)
		}
	}
	if err := f.Store.Release(ctx, f.DB, lease); err != nil {
		return fmt.Errorf("release: %w", err)
	}
	return nil
}
