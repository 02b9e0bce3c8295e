package growth

import (
	"database/sql"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/sqlite"
)

// An inspection reads the catalog, which is slow on a large site. Its search for foreign keys can only warn.
func TestCommandsInspectNoMoreThanTheyNeed(t *testing.T) {
	var inspections, searches atomic.Int64
	database.AddEmbedded("inspected", sqlite.New(), func(path string) (*sql.DB, error) {
		db, err := sqlite.Open(path)
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { _ = db.Close() })
		return sqlhook.Open(db, sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
			switch {
			case strings.Contains(s.SQL, "PRAGMA journal_mode"):
				inspections.Add(1)
			case strings.Contains(s.SQL, "pragma_foreign_key_list"):
				searches.Add(1)
			}
			return nil
		}}), nil
	})
	env := map[string]string{"OUTBOX_DSN": "inspected:" + filepath.Join(t.TempDir(), "shop.db")}
	for _, c := range []struct {
		line                  string
		inspections, searches int64
	}{
		{"migrate", 2, 1}, // before and after
		{"status", 1, 1},
		{"enqueue", 1, 0},
		{"parked", 1, 0},
		{"requeue --all", 1, 0},
		{"relay --publish discard: --until-empty", 2, 2}, // for the number of lanes, and by the relay
	} {
		var log strings.Builder
		p := &cli.Process{Stdin: strings.NewReader(""), Stdout: &log, Stderr: &log, Getenv: func(name string) string { return env[name] }}
		code := program.Run(t.Context(), p, strings.Fields(c.line))
		if n, m := inspections.Swap(0), searches.Swap(0); code != cli.ExitOK || n != c.inspections || m != c.searches {
			t.Errorf("outbox %s exited with %d after %d inspections and %d searches, want %d and %d\n%s", c.line, code, n, m, c.inspections, c.searches, &log)
		}
	}
}
