package citus

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

func TestFaults(t *testing.T) {
	c := Start(t, 1)
	worker := c.Workers[0]
	c.Coordinator.exec(t, `CREATE TABLE kept AS SELECT 1 AS id; SELECT create_distributed_table('kept', 'id', shard_count => 1)`)
	session, err := pgx.Connect(t.Context(), worker.DSN)
	must(t, err)
	defer session.Close(t.Context())

	worker.Freeze(t)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := session.Ping(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a frozen node answered with %v, want silence", err)
	}
	worker.Thaw(t)
	if worker.CPU(t) == 0 {
		t.Error("the node has used no CPU time")
	}

	worker.Kill(t)
	if _, err := pgx.Connect(t.Context(), worker.DSN); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a killed node answered with %v, want a refusal", err)
	}
	worker.Start(t)
	c.Coordinator.exec(t, `SELECT 1 / count(*) FROM kept`)
	worker.Freeze(t) // the clean-up must cope with it
}
