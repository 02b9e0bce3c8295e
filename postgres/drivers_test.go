package postgres_test

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	_ "github.com/lib/pq"
	_ "github.com/uptrace/bun/driver/pgdriver"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// open opens a pool with the driver that the DSN's fragment names, pgx by default.
func open(dsn string) (*sql.DB, error) {
	switch dsn, driver, _ := strings.Cut(dsn, "#"); driver {
	case "pq":
		return sql.Open("postgres", dsn)
	case "pgdriver":
		return sql.Open("pg", dsn)
	default:
		return postgres.Open(dsn)
	}
}

// onEachDriver is onEach for every driver.
func onEachDriver(t *testing.T, test func(t *testing.T, f *fixture)) {
	t.Helper()
	for _, server := range containers.Servers(t, "postgres") {
		for _, driver := range []string{"pgx", "pq", "pgdriver"} {
			t.Run(server.Version+"/"+driver, func(t *testing.T) {
				f := unmigrated(t, server.DSN+"#"+driver)
				f.Migrate()
				test(t, f)
			})
		}
	}
}

func TestDrivers(t *testing.T) {
	onEachDriver(t, func(_ *testing.T, f *fixture) { f.everything() })
}

// TestDriversKeepText uses names and values that look like the syntax of SQL or of arrays.
func TestDriversKeepText(t *testing.T) {
	onEachDriver(t, func(t *testing.T, f *fixture) {
		f.Tables.Prefix = "$1 o'x\\\n-- \"y"
		f.Bind()
		f.Migrate()
		var messages []dialect.Message
		for _, text := range []string{"", "NULL", "null", " a ", "\va\f", "\ta\r\n", `{"a",b}`, `\`, `'; --`, "$2", "\u00a0ü\u0085"} {
			m := storetest.Message(text, "")
			m.Payload = []byte(text)
			messages = append(messages, m)
		}
		f.Insert(messages...)
		for _, m := range messages {
			m = again(m)
			f.Insert(m)
			messages = append(messages, m)
		}
		rows, err := f.Store.Ready(t.Context(), f.DB, 1, 0, dialect.Limit{Rows: 100})
		f.OK(err)
		f.Is("rows", len(rows), len(messages))
		for i, r := range rows {
			if !storetest.Same(r.Message, messages[i]) {
				t.Errorf("%q came back as %+v", messages[i].Topic, r.Message)
			}
		}
	})
}

func TestDriverIsRefusedByName(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for option, value := range map[string]string{"bytea_output": "escape", "DateStyle": "German"} {
			found, err := f.Store.Inspect(t.Context(), f.Open(with(f.DSN, option, value)+"#pgdriver"))
			f.OK(err)
			if !strings.Contains(fmt.Sprint(found.Problems), "pgdriver.Driver") {
				t.Errorf("%s: problems are %q", option, found.Problems)
			}
		}
	})
}

func TestConformanceDrivers(t *testing.T) {
	long.Skip(t)
	server := containers.Servers(t, "postgres")[0]
	for _, driver := range []string{"pq", "pgdriver"} {
		t.Run(driver, func(t *testing.T) {
			other := targetAt(t, server, server.DSN+"#"+driver)
			other.Short, other.Soak, other.Restore = true, 2*time.Second, nil
			other.Skip = storetest.SkipForSessions()
			conformance.Run(t, other)
		})
	}
}

// TestArraysCostPgxNothing compares pgx's work for a portable array and for a plain slice.
func TestArraysCostPgxNothing(t *testing.T) {
	types, buffer := pgtype.NewMap(), make([]byte, 0, 1<<16)
	for oid, plain := range map[uint32]any{
		pgtype.Int8ArrayOID:  slices.Repeat([]int64{1 << 40}, 1000),
		pgtype.TextArrayOID:  slices.Repeat([]string{"text"}, 1000),
		pgtype.ByteaArrayOID: slices.Repeat([][]byte{{1}}, 1000),
		pgtype.UUIDArrayOID:  slices.Repeat([]pgtype.UUID{{Valid: true}}, 1000),
	} {
		allocations := func(arg any) float64 {
			return testing.AllocsPerRun(10, func() {
				if _, err := types.Encode(oid, pgtype.BinaryFormatCode, arg, buffer); err != nil {
					t.Fatal(err)
				}
			})
		}
		if got, want := allocations(postgres.Portable([]any{plain})[0]), allocations(plain); got > want+10 {
			t.Errorf("%T: %v allocations, and %v as a plain slice", plain, got, want)
		}
	}
}
