package main

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox"
)

// A command is `outbox relay` without retention.
type command struct {
	ours
	t     *kafkaTrial
	flag  string // a further flag, if any
	relay *process
}

func openCommand(flag string) pipelineOpener {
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
		c := &command{t: t, flag: flag}
		c.InTx = true
		if c.Outbox, err = outbox.New(db, t.db.dialect, outbox.Config{Schema: t.db.schema, Notify: flag == "--listen"}); err != nil {
			return nil, err
		}
		t.db.dropLater(ctx, "DROP PUBLICATION IF EXISTS "+pgx.Identifier{t.db.schema + ".outbox_tail"}.Sanitize())
		return c, c.create(ctx)
	}
}

func (c *command) start(context.Context) (_ *process, err error) {
	t := c.t
	args := []string{
		t.command, "relay", "--schema", t.db.schema, "--retention", "0", "--batch", strconv.Itoa(t.batch),
		"--publish", "kafka://" + t.address + "/?topic=" + t.topic.name,
	}
	if c.flag != "" {
		args = append(args, c.flag)
	}
	c.relay, err = launch([]string{"OUTBOX_DSN=" + t.db.dsn}, args...)
	return c.relay, err
}

func (c *command) stop(context.Context) error { return c.relay.terminate() }
