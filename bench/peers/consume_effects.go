package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// effects holds the tables that every consumer's handler writes to.
type effects struct {
	*statements
	db     *sql.DB
	scene  scene
	every  int      // if above 0, one message in this many fails at its first attempt
	failed sync.Map // the numbers of the messages that have failed
}

// products is the number of shared rows.
const products = 200

// product returns the shared row that e updates. It is independent of the key, so any two handlers may meet there.
func (e event) product() uint64 {
	return rand.NewPCG(0, uint64(e.N)).Uint64() % products //nolint:gosec // any seed will do
}

func createEffects(ctx context.Context, d *database, w workload) (*effects, error) {
	f := &effects{statements: consumerSQL[d.engine], db: d.own, scene: w.scene, every: cmp.Or(w.fail, w.scene.fail)}
	for _, statement := range f.create {
		if _, err := f.db.ExecContext(ctx, statement); err != nil {
			return nil, err
		}
	}
	return f, errors.Join(f.fill(ctx, "products", products), f.fill(ctx, "accounts", trial.Keys), f.fill(ctx, "checkpoint", topicPartitions))
}

// fill gives a table the rows 0 to n-1.
func (f *effects) fill(ctx context.Context, table string, n int) error {
	var rows []string
	for id := range n {
		rows = append(rows, fmt.Sprintf("(%d)", id))
	}
	_, err := f.db.ExecContext(ctx, `INSERT INTO `+table+` (id) VALUES `+strings.Join(rows, ", "))
	return err
}

// apply is a handler's work for one message, with any driver's exec.
func apply[Result any](ctx context.Context, f *effects, exec func(context.Context, string, ...any) (Result, error), e event) error {
	if _, err := exec(ctx, f.insertEffect, e.K, e.N); err != nil {
		return err
	}
	return finish(ctx, f, exec, e)
}

// finish is the part of [apply] after the insert.
func finish[Result any](ctx context.Context, f *effects, exec func(context.Context, string, ...any) (Result, error), e event) error {
	for _, statement := range f.further[:f.scene.kindOf(e.N).statements-1] {
		if _, err := exec(ctx, statement, e.K); err != nil {
			return err
		}
	}
	if f.scene.sharedRows {
		if _, err := exec(ctx, f.updateProduct, e.product()); err != nil {
			return err
		}
	}
	return f.fault(e)
}

var errOnPurpose = errors.New("the handler fails on purpose")

// fault returns the error with which this attempt at e fails, or nil.
func (f *effects) fault(e event) error {
	if f.every > 0 && e.N%f.every == 1 {
		if _, before := f.failed.LoadOrStore(e.N, true); !before {
			return errOnPurpose
		}
	}
	return nil
}

// inboxBytes returns the size of the consumer's inbox with its indexes, without the space of deleted rows.
func (f *effects) inboxBytes(ctx context.Context) (size float64, err error) {
	if f.inboxSize == "" {
		return math.NaN(), nil
	}
	if _, err := f.db.ExecContext(ctx, f.compactInbox); err != nil {
		return 0, err
	}
	err = f.db.QueryRowContext(ctx, f.inboxSize).Scan(&size)
	return size, err
}

// check returns an error unless messages 0 to n-1 took effect, none twice, and each key's in order.
func (f *effects) check(ctx context.Context, n int) error {
	var missing, repeated, overtaken, inserts, updates int
	query := fmt.Sprintf(`SELECT %[1]d - count(DISTINCT CASE WHEN n < %[1]d THEN n END), count(*) - count(DISTINCT n),
			count(CASE WHEN n < earlier THEN 1 END), count(*), (SELECT sum(sold) FROM products)
		FROM (SELECT n, lag(n) OVER (PARTITION BY k ORDER BY id) AS earlier FROM effects) AS e`, n)
	err := f.db.QueryRowContext(ctx, query).Scan(&missing, &repeated, &overtaken, &inserts, &updates)
	switch {
	case err != nil:
		return err
	case missing+repeated+overtaken > 0:
		return fmt.Errorf("%d effects are missing, %d repeated and %d out of order", missing, repeated, overtaken)
	case f.scene.sharedRows && updates != inserts:
		return fmt.Errorf("the shared rows have %d updates for %d messages", updates, inserts)
	}
	return nil
}
