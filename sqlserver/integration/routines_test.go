package integration_test

import (
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/routinetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// needsUTF8 skips a test on a server that cannot have the routines.
func (f *fixture) needsUTF8() {
	f.Helper()
	if f.server != nil && f.Count(`SELECT COUNT(*) FROM sys.fn_helpcollations() WHERE name = N'Latin1_General_100_BIN2_UTF8'`) == 0 {
		f.Skip("the routines need SQL Server 2019")
	}
}

func TestRoutines(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d database) {
		routinetest.Suite{
			New: func(t *testing.T) *storetest.Fixture {
				f := unmigrated(t, d)
				f.needsUTF8()
				return &f.Fixture
			},
			As:     as(t, d),
			Remedy: "CREATE PROCEDURE",
		}.Run(t)
	})
}

// TestRoutinesRefuse covers the checks that only this engine's routines have.
func TestRoutinesRefuse(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.needsUTF8()
		routinetest.Install(&f.Fixture)
		_, err := f.DB.ExecContext(t.Context(), f.SQL(`DECLARE @id varchar(36); EXEC {schema}.{name:enqueue}
			@topic = N't', @key = N'k', @type = N't', @payload = N'', @revisions = 1, @message_id = @id OUTPUT`))
		f.Says(err, "outbox: revisions need a transaction")

		// An ownership chain would let this user insert.
		producer := f.Role(as(t, f.database), conformance.Producer)
		var user string
		f.OK(producer.DB.QueryRowContext(t.Context(), `SELECT USER_NAME()`).Scan(&user))
		f.Exec(`REVOKE INSERT ON OBJECT::{ready} FROM ` + user)
		f.Says(routinetest.Call(producer, "k"), "this user may not insert into", "outbox_producer")

		f.Is("created by a relay", routinetest.Install(f.Role(as(t, f.database), conformance.Relay)), "[]")
	})
}

// TestRoutinesReadZones covers the forms of a deadline that only this engine's routines take, such as a datetimeoffset
// that was cast to text. A relay must be able to read each.
func TestRoutinesReadZones(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.needsUTF8()
		routinetest.Install(&f.Fixture)
		e, _ := sqlroutine.Of(f.Resolved())
		text := sql.Null[string]{V: "t", Valid: true}
		for value, want := range map[string]bool{
			"2099-01-31 12:00:00.1234567 +02:00": true, "2099-01-31t12:00:00z": true, "2099-01-31T12:00:00-02": true, "2099-01-31T12:00:00+0230": true,
			"2099-01-31T12:00:00Z ": false, "2099-01-31T12:00:00.Z": false, "2099-01-31T12:00:00+25:00": false,
			"2099-01-31T12:00:00+01:61": false, "2099-01-31T12:00:60Z": false, " ": false,
		} {
			tx := f.Begin()
			_, err := e.Enqueue(t.Context(), tx, optional.RoutineCall{Topic: text, Type: text, Headers: `{"expirytime": "` + value + `"}`})
			_ = tx.Rollback()                                    // a refusal may have ended it
			readable := want || value == "2099-01-31T12:00:00Z " // a relay ignores the space
			f.Is("accepted and readable: "+value, []bool{err == nil, !frozen.ParseExpiry(value).IsZero()}, []bool{want, readable})
			if err != nil {
				f.Says(err, "RFC 3339")
			}
		}
	})
}

// TestRoutinesStayWithTables checks that the routines are not created in a default schema that lacks the tables.
func TestRoutinesStayWithTables(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d database) {
		_, dbo, f := twoSchemas(t, d)
		dbo.needsUTF8()
		dbo.Migrate()
		_, warning := sqlroutine.Install(t.Context(), f.Resolved(), f.DB)
		f.Says(warning, "the user's default schema is", "--schema")
		f.Is("routines created", len(routinetest.Install(&dbo.Fixture)), 4)
		f.Is("created once they exist", routinetest.Install(&f.Fixture), "[]")
		f.OK(routinetest.Call(&f.Fixture, "k"))
		f.Is("messages", dbo.Count(`SELECT COUNT(*) FROM {ready}`), 1)
	})
}
