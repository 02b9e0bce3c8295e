package integration_test

import (
	"path/filepath"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestEncodings(t *testing.T) {
	for _, encoding := range []string{"UTF-8", "UTF-16le", "UTF-16be"} {
		t.Run(encoding, func(t *testing.T) {
			f := &storetest.Fixture{
				TB: t, Engine: &storetest.Engine{Dialect: sqlite.New(), Open: sqlite.Open},
				Tables: dialect.Tables{Prefix: "outbox", Lanes: 1},
			}
			path := filepath.Join(t.TempDir(), "outbox.db")
			_, err := f.Open(path).ExecContext(t.Context(), "PRAGMA encoding = '"+encoding+"'; CREATE TABLE orders (id)")
			f.OK(err)
			f.DB = f.Open(path)
			var got string
			f.OK(f.DB.QueryRowContext(t.Context(), "PRAGMA encoding").Scan(&got))
			f.Is("encoding", got, encoding)
			enginetest.Journey(f, f.DB)
		})
	}
}
