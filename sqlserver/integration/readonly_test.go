package integration_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// TestSwitchover uses the stand-in, because a real secondary needs a cluster.
func TestSwitchover(t *testing.T) {
	level.Long(t, "waits until a session expires")
	f := unmigrated(t, standIn(t))
	f.Exec(`CREATE SCHEMA {schema}`)
	f.Exec(`CREATE TABLE {thing} (id int NOT NULL)`)
	db := f.Single()
	write := func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, f.SQL(`INSERT INTO {thing} (id) VALUES (1)`))
		return err
	}
	f.standIn.SetSecondary(true)
	err := write(t.Context())
	f.standIn.SetSecondary(false)
	f.HasClass(err, dialect.ReadOnly)
	await.NoError(t, "a write on the new primary", write)
}

func TestOnlyUnwantedSecondariesExpire(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	for name, db := range map[string]*sql.DB{"primary": f.Single(), "chosen secondary": f.Single("ApplicationIntent", "ReadOnly")} {
		f.OK(db.PingContext(t.Context()))
		executed := f.watch()
		conn, err := db.Conn(t.Context())
		f.OK(err)
		f.OK(conn.Raw(func(raw any) error {
			if _, ok := raw.(*mssql.Conn); !ok {
				t.Errorf("Raw yields a %T, want the driver's connection", raw)
			}
			return nil
		}))
		f.OK(conn.Close())
		if got := executed(); len(got) != 1 || strings.Contains(got[0], "THROW") {
			t.Errorf("reusing a session on the %s runs %q, want only its settings", name, got)
		}
	}
}
