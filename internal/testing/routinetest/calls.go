package routinetest

import (
	"bytes"
	"cmp"
	"database/sql"
	"fmt"
	"log/slog"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// Install creates the fixture's routines without a warning, and returns the names of those that it created.
func Install(f *storetest.Fixture) []string {
	f.Helper()
	created, warning := sqlroutine.Install(f.Context(), f.Resolved(), f.DB)
	f.Is("warning", warning, "")
	return created.All()
}

// Call enqueues a message with the routine, and commits.
func Call(f *storetest.Fixture, key string) error {
	f.Helper()
	_, err := enqueue(f, optional.RoutineCall{Key: sql.Null[string]{V: key, Valid: true}})
	return err
}

// enqueue is like [Call], for any arguments but topic and type. It returns the message's id.
func enqueue(f *storetest.Fixture, c optional.RoutineCall) (id string, err error) {
	f.Helper()
	e, _ := sqlroutine.Of(f.Resolved())
	c.Topic = sql.Null[string]{V: cmp.Or(c.Key.V, "t"), Valid: true}
	c.Type = c.Topic
	tx, err := f.DB.BeginTx(f.Context(), nil)
	f.OK(err)
	defer tx.Rollback() //nolint:errcheck // it does nothing after the commit
	if id, err = e.Enqueue(f.Context(), tx, c); err != nil {
		return "", err
	}
	return id, tx.Commit()
}

// cancel calls the routine that cancels, and ends its transaction with end.
func cancel(f *storetest.Fixture, id string, end func(*sql.Tx) error) (bool, error) {
	e, _ := sqlroutine.Of(f.Resolved())
	tx := f.Begin()
	defer tx.Rollback() //nolint:errcheck // it does nothing after the end
	inTime, err := e.Cancel(f.Context(), tx, id)
	if err != nil {
		return false, err
	}
	return inTime, end(tx)
}

// record calls the inbox's routine, and rolls back.
func record(f *storetest.Fixture) error { return recordID(f, "id") }

func recordID(f *storetest.Fixture, id string) error {
	e, _ := sqlroutine.Of(f.Resolved())
	tx := f.Begin()
	defer tx.Rollback() //nolint:errcheck // only the call matters
	_, err := e.Record(f.Context(), tx, "consumer", id)
	return err
}

// migrateWarning calls Outbox.Migrate, which must succeed, and returns what it logs.
func migrateWarning(f *storetest.Fixture) string {
	f.Helper()
	var log bytes.Buffer
	o, err := outbox.New(f.DB, f.Engine.Dialect, outbox.Config{
		Schema: f.Tables.Schema, Prefix: f.Tables.Prefix, Lanes: f.Tables.Lanes, Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	f.OK(err)
	_, err = o.Migrate(f.Context())
	f.OK(err)
	f.OK(o.Check(f.Context()))
	return log.String()
}

// Outdate creates the fixture's routines with the mark of an older version.
func Outdate(f *storetest.Fixture) {
	f.Helper()
	for _, suffix := range []string{"enqueue_bytes", "enqueue", "cancel", "inbox_record"} {
		f.OK(Replace(f, suffix, sqlroutine.Mark(f.Tables.Lanes), fmt.Sprintf("outbox routine, version 1, %d lanes", f.Tables.Lanes)))
	}
}

// Replace drops the fixture's routine with that suffix, and creates it with old replaced in its text. If old is empty,
// the routine stays dropped.
func Replace(f *storetest.Fixture, suffix, old, instead string) error {
	e, _ := sqlroutine.Of(f.Resolved())
	name := f.Tables.Prefix + "_" + suffix
	return e.Alter(f.Context(), f.DB, func(tx *sql.Tx) error {
		found, err := e.List(f.Context(), tx)
		var statements []string
		for _, present := range found {
			if present.Name == name {
				statements = append(statements, present.Drop)
			}
		}
		for _, r := range e.All {
			for _, statement := range r.Create {
				if r.Name == name && old != "" {
					statements = append(statements, strings.ReplaceAll(statement, old, instead))
				}
			}
		}
		for i := 0; i < len(statements) && err == nil; i++ {
			_, err = tx.ExecContext(f.Context(), statements[i])
		}
		return err
	})
}
