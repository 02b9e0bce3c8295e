package engine_test

import (
	"context"
	"database/sql"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/outboxtest"
)

// bare is a store without optional interfaces.
type bare struct{ dialect.Store }

// wrapper is a store that notes what it records.
type wrapper struct {
	dialect.Store
	ids []string
}

func (w *wrapper) Unwrap() dialect.Store { return w.Store }

func (w *wrapper) Record(ctx context.Context, tx dialect.Tx, consumer, id string) (bool, error) {
	w.ids = append(w.ids, id)
	return w.Store.Record(ctx, tx, consumer, id)
}

func TestEveryDefaultWorksOrSaysThatItCannot(t *testing.T) {
	box := outboxtest.New(t, outbox.Config{})
	e := engine.New(box.Dialect(), bare{box.Store()})
	if e.Has != (engine.Features{}) {
		t.Errorf("a bare store has %+v", e.Has)
	}
	for field, value := range reflect.ValueOf(*e).Fields() {
		if !field.Anonymous {
			continue
		}
		for method, f := range value.Methods() {
			err := call(t.Context(), box.DB(), f)
			if err != nil && (!e.Absent(err) || !errors.Is(err, errors.ErrUnsupported)) {
				t.Errorf("%s.%s: %v", field.Name, method.Name, err)
			}
		}
	}
}

// call calls f with ctx, db and zero values, and returns its error.
func call(ctx context.Context, db *sql.DB, f reflect.Value) error {
	var args []reflect.Value
	for in := range f.Type().Ins() {
		switch in {
		case reflect.TypeFor[context.Context]():
			args = append(args, reflect.ValueOf(ctx))
		case reflect.TypeFor[dialect.DB]():
			args = append(args, reflect.ValueOf(db))
		default:
			args = append(args, reflect.Zero(in))
		}
	}
	results := f.Call(args)
	err, _ := results[len(results)-1].Interface().(error)
	return err
}

func TestAnOldSchemaIsAbsentAndAFailureIsNot(t *testing.T) {
	box := outboxtest.New(t, outbox.Config{})
	e := engine.Of(box)
	if _, err := box.DB().ExecContext(t.Context(), "DROP TABLE outbox_control"); err != nil {
		t.Fatal(err)
	}
	if _, err := e.Table.Entries(t.Context(), box.DB(), dialect.RuleKind); !e.Absent(err) {
		t.Errorf("a missing table is not absent: %v", err)
	}
	for _, err := range []error{nil, sql.ErrConnDone, errors.ErrUnsupported} {
		if e.Absent(err) {
			t.Errorf("%v counts as absent", err)
		}
	}
}

func TestAWrapperSeesEveryRecord(t *testing.T) {
	box := outboxtest.New(t, outbox.Config{})
	w := &wrapper{Store: box.Store()}
	ids := []string{"a", "b"}
	err := box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := engine.New(box.Dialect(), w).RecordAll(ctx, tx, "me", ids)
		return err
	})
	if err != nil || !slices.Equal(w.ids, ids) {
		t.Errorf("the wrapper saw %q (%v), want %q", w.ids, err, ids)
	}
}
