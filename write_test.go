package outbox_test

import (
	"database/sql"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestDuplicateIDIsTyped(t *testing.T) {
	o := migrated(t, outbox.Config{})
	m := outbox.Message{ID: uuid.New(), Topic: "t", Type: "t"}
	if _, err := enqueue(t, o, m); err != nil {
		t.Fatal(err)
	}
	_, err := enqueue(t, o, m)
	var e *outbox.Error
	if !errors.Is(err, outbox.ErrDuplicateID) || !errors.As(err, &e) || e.Class != dialect.Duplicate || e.Op != "enqueue" {
		t.Errorf("got %v (%+v), want ErrDuplicateID of enqueue", err, e)
	}
}

// The errors for a missing table and a nil transaction name the remedy.
func TestEnqueueErrorsNameTheRemedy(t *testing.T) {
	o := open(t, outbox.Config{})
	m := outbox.Message{Topic: "t", Type: "t"}
	if _, err := enqueue(t, o, m); !errors.Is(err, outbox.ErrNotReady) || !strings.Contains(err.Error(), "outbox migrate") {
		t.Errorf("Enqueue without tables returned %v, want ErrNotReady that mentions outbox migrate", err)
	}
	if _, err := o.Enqueue(t.Context(), nil, m); !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), "transaction") {
		t.Errorf("Enqueue with a nil transaction returned %v, want ErrInvalid that mentions the transaction", err)
	}
}

func TestRevisions(t *testing.T) {
	o := migrated(t, outbox.Config{Revisions: true})
	message := func(key string, revision int64) outbox.Message {
		return outbox.Message{Topic: "t", Type: "t", Key: key, Revision: revision}
	}
	empty := message("", 0)
	empty.EmptyKey = true
	if _, err := enqueue(t, o, message("a", 0), message("b", 1), empty, message("", 9), message("a", 0), message("a", 3)); err != nil {
		t.Fatal(err)
	}
	// Inconsistent revisions are rejected before any write, with the message's index.
	for name, c := range map[string]struct {
		messages []outbox.Message
		want     outbox.RevisionError
	}{
		"a gap":                  {[]outbox.Message{message("", 0), message("a", 5)}, outbox.RevisionError{Index: 1, Key: "a", Expected: 4, Given: 5}},
		"a gap behind one":       {[]outbox.Message{message("a", 0), message("", 0), message("a", 6)}, outbox.RevisionError{Index: 2, Key: "a", Expected: 5, Given: 6}},
		"a gap in the call":      {[]outbox.Message{message("b", 2), message("a", 4), message("a", 6)}, outbox.RevisionError{Index: 2, Key: "a", Expected: 5, Given: 6}},
		"a repeat in the call":   {[]outbox.Message{message("a", 4), message("a", 4)}, outbox.RevisionError{Index: 1, Key: "a", Expected: 5, Given: 4}},
		"too low behind another": {[]outbox.Message{message("a", 0), message("a", 1)}, outbox.RevisionError{Index: 1, Key: "a", Given: 1}},
	} {
		_, err := enqueue(t, o, c.messages...)
		var wrong *outbox.RevisionError
		if !errors.As(err, &wrong) || !errors.Is(err, outbox.ErrRevision) || *wrong != c.want {
			t.Errorf("%s: %v, want %v", name, err, &c.want)
		}
	}
	// A scheduled message has no place in the order yet.
	late := message("a", 0)
	late.Delay = time.Hour
	var invalid *outbox.InvalidError
	if _, err := enqueue(t, o, message("b", 0), late); !errors.As(err, &invalid) || invalid.Field != "delay" || invalid.Index != 1 {
		t.Errorf("Enqueue of a delayed message with a key returned %v, want an InvalidError for the delay of message 1", err)
	}
	late.Key = ""
	if _, err := enqueue(t, o, late); err != nil {
		t.Errorf("Enqueue of a delayed message without a key failed: %v", err)
	}
	for key, want := range map[string]int64{"a": 4, "b": 2, "c": 1} {
		if _, err := enqueue(t, o, message(key, want)); err != nil {
			t.Errorf("Enqueue of the next revision of key %s failed: %v", key, err)
		}
	}
}

// New refuses Config.Revisions if the engine's Store is not a Reviser.
func TestRevisionsNeedAReviser(t *testing.T) {
	o := open(t, outbox.Config{})
	_, err := outbox.New(o.DB(), plain{sqlite.New()}, outbox.Config{Revisions: true})
	if !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), "Config.Revisions") {
		t.Errorf("New returned %v, want ErrInvalid that mentions revisions", err)
	}
}

// Methods that join a business change must not accept a pool or connection, which would
// write outside the transaction. Assignability decides whether a call compiles.
func TestOutsideTransactionDoesNotCompile(t *testing.T) {
	methods := []struct {
		name string
		f    reflect.Type
		tx   int // the index of the transaction among the parameters
	}{
		{"outbox.Outbox.Enqueue", reflect.TypeOf((*outbox.Outbox).Enqueue), 2},
		{"inbox.Inbox.Record", reflect.TypeOf((*inbox.Inbox).Record), 2},
		{"inbox.Inbox.RecordNext", reflect.TypeOf((*inbox.Inbox).RecordNext), 2},
		{"inbox.Inbox.Skip", reflect.TypeOf((*inbox.Inbox).Skip), 2},
		{"dialect.Producer.Insert", reflect.TypeOf(dialect.Producer.Insert), 2},
		{"dialect.Inbox.Record", reflect.TypeOf(dialect.Inbox.Record), 2},
		{"dialect.Reviser.Revise", reflect.TypeOf(dialect.Reviser.Revise), 2},
		{"dialect.Reviser.Advance", reflect.TypeOf(dialect.Reviser.Advance), 2},
		{"dialect.Reviser.SetProgress", reflect.TypeOf(dialect.Reviser.SetProgress), 2},
	}
	for _, m := range methods {
		parameter := m.f.In(m.tx)
		if tx := reflect.TypeFor[*sql.Tx](); !tx.AssignableTo(parameter) {
			t.Errorf("%s: %v is not assignable to the parameter of type %v, want it accepted", m.name, tx, parameter)
		}
		for _, outside := range []reflect.Type{reflect.TypeFor[*sql.DB](), reflect.TypeFor[*sql.Conn](), reflect.TypeFor[*sql.Stmt]()} {
			if outside.AssignableTo(parameter) {
				t.Errorf("%s: %v is assignable to the parameter of type %v, want a compile error", m.name, outside, parameter)
			}
		}
	}
}
