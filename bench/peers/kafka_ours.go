package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox"
)

// A command is `outbox relay`.
type command struct {
	ours
	t     *kafkaTrial
	flags []string
	relay *process
}

// openTuned returns a command without retention, with the workload's batch and any further flags.
func openTuned(flags ...string) pipelineOpener {
	return func(ctx context.Context, t *kafkaTrial) (pipeline, error) {
		tuned := append([]string{"--retention", "0", "--batch", strconv.Itoa(t.batch)}, flags...)
		return openCommand(tuned...)(ctx, t)
	}
}

func openCommand(flags ...string) pipelineOpener {
	return func(ctx context.Context, t *kafkaTrial) (pipeline, error) {
		if t.command == "" {
			t.command = t.dir + "/outbox"
			build := exec.CommandContext(ctx, "go", "build", "-C", root, "-o", t.command, "./cmd/outbox") //nolint:gosec // a temporary folder
			build.Env = append(build.Environ(), "GOTMPDIR="+t.dir)
			if out, err := build.CombinedOutput(); err != nil {
				return nil, fmt.Errorf("build the command: %w\n%s", err, out)
			}
		}
		db, err := t.db.pool("")
		if err != nil {
			return nil, err
		}
		c := &command{t: t, flags: flags}
		c.InTx = true
		if c.Outbox, err = outbox.New(db, t.db.dialect, outbox.Config{Schema: t.db.schema, Notify: slices.Contains(flags, "--listen")}); err != nil {
			return nil, err
		}
		t.db.dropLater(ctx, "DROP PUBLICATION IF EXISTS "+pgx.Identifier{t.db.schema + ".outbox_tail"}.Sanitize())
		return c, c.create(ctx)
	}
}

func (c *command) start(context.Context) (_ *process, err error) {
	t := c.t
	args := []string{t.command, "relay", "--schema", t.db.schema, "--publish", "kafka://" + t.address + "/?topic=" + t.topic.name}
	args = append(args, c.flags...)
	c.relay, err = launch([]string{"OUTBOX_DSN=" + t.db.dsn}, args...)
	return c.relay, err
}

func (c *command) stop(context.Context) error { return c.relay.terminate() }
