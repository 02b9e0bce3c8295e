package outbox_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/sqlite"
)

var errDenied = errors.New("permission denied")

// denied is an engine with one more schema step, which it fails to apply.
type denied struct {
	dialect.Dialect
	dialect.Store
	required bool
	applied  []int
	class    dialect.Class
}

func (d denied) Bind(dialect.Tables) (dialect.Store, error) { return d, nil }

func (d denied) Classify(error) dialect.Class { return d.class }

func (d denied) Migrate(context.Context, dialect.DB) ([]int, error) { return d.applied, errDenied }

func (d denied) Steps() []dialect.Step {
	steps := d.Store.Steps()
	return append(steps, dialect.Step{Version: len(steps) + 1, Optional: !d.required})
}

// A service without DDL rights still starts if only optional steps are missing.
func TestMigrateWithoutRights(t *testing.T) {
	owner := migrated(t, outbox.Config{})
	for name, c := range map[string]struct {
		engine denied
		lanes  int
		want   error
	}{
		"optional step":  {},
		"required step":  {engine: denied{required: true}, want: errDenied},
		"partly applied": {engine: denied{applied: []int{1}}, want: errDenied},
		"worth a retry":  {engine: denied{class: dialect.Conflict}, want: errDenied},
		"wrong lanes":    {lanes: 99, want: errDenied},
	} {
		var log strings.Builder
		c.engine.Dialect, c.engine.Store = owner.Dialect(), owner.Store()
		o, err := outbox.New(owner.DB(), c.engine, outbox.Config{Lanes: c.lanes, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		_, err = o.Migrate(t.Context())
		if warned := strings.Contains(log.String(), errDenied.Error()); !errors.Is(err, c.want) || warned != (c.want == nil) {
			t.Errorf("%s: got %v, want %v; log: %s", name, err, c.want, &log)
		}
	}
}

func TestCheckNamesTheRemedy(t *testing.T) {
	o := open(t, outbox.Config{Lanes: 16})
	if err := o.Check(t.Context()); !errors.Is(err, outbox.ErrNotReady) || !strings.Contains(err.Error(), "outbox migrate") {
		t.Errorf("Check before Migrate returned %v, want ErrNotReady that mentions outbox migrate", err)
	}
	if _, err := o.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := o.Check(t.Context()); err != nil {
		t.Errorf("Check after Migrate failed: %v", err)
	}
	other, err := outbox.New(o.DB(), sqlite.New(), outbox.Config{Lanes: 8})
	if err != nil {
		t.Fatal(err)
	}
	if err := other.Check(t.Context()); !errors.Is(err, outbox.ErrNotReady) || !strings.Contains(err.Error(), "16 lanes") {
		t.Errorf("Check with the wrong number of lanes returned %v, want ErrNotReady that mentions 16 lanes", err)
	}
	if _, err := enqueue(t, other, outbox.Message{Topic: "t", Type: "t", Key: "7"}); err == nil {
		// About half of all keys have the same lane with 8 and with 16 lanes. This key does not.
		if dialect.LaneOfKey(dialect.KeyHash("7"), 8) != dialect.LaneOfKey(dialect.KeyHash("7"), 16) {
			t.Error("the database accepted a message in the wrong lane")
		}
	}
}
