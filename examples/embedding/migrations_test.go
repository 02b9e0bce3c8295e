package embedding

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"strings"
	"testing"

	atlas "ariga.io/atlas/sql/migrate"
	atlasmysql "ariga.io/atlas/sql/mysql"
	atlaspostgres "ariga.io/atlas/sql/postgres"
	"github.com/golang-migrate/migrate/v4"
	_ "github.com/golang-migrate/migrate/v4/database/mysql"
	_ "github.com/golang-migrate/migrate/v4/database/postgres"
	_ "github.com/golang-migrate/migrate/v4/source/file"
	"github.com/pressly/goose/v3"

	"github.com/outbox-suite/outbox"
)

func TestGoose(t *testing.T) {
	migrateWith(t, "001_outbox.sql", "-- +goose Up\n", func(t *testing.T, d database, folder string) {
		provider, err := goose.NewProvider(goose.Dialect(d.dialect.Name()), d.open(t), os.DirFS(folder))
		check(t, err)
		_, err = provider.Up(t.Context())
		check(t, err)
	})
}

func TestGolangMigrate(t *testing.T) {
	migrateWith(t, "001_outbox.up.sql", "", func(t *testing.T, d database, folder string) {
		if d.isMySQL() {
			d.dsn = "mysql://" + d.dsn
		}
		m, err := migrate.New("file://"+filepath.ToSlash(folder), d.dsn)
		check(t, err)
		defer func() { _, _ = m.Close() }()
		check(t, m.Up())
	})
}

// TestAtlas does what `atlas migrate hash` and `atlas migrate apply` do.
func TestAtlas(t *testing.T) {
	migrateWith(t, "001_outbox.sql", "", func(t *testing.T, d database, folder string) {
		dir, err := atlas.NewLocalDir(folder)
		check(t, err)
		sum, err := dir.Checksum()
		check(t, err)
		check(t, atlas.WriteSumFile(dir, sum))
		open := atlaspostgres.Open
		if d.isMySQL() {
			open = atlasmysql.Open
		}
		driver, err := open(d.open(t))
		check(t, err)
		executor, err := atlas.NewExecutor(driver, dir, atlas.NopRevisionReadWriter{}, atlas.WithAllowDirty(true))
		check(t, err)
		check(t, executor.ExecuteN(t.Context(), 0))
	})
}

// migrateWith writes the statements of `outbox schema` to a file and has a tool apply it.
func migrateWith(t *testing.T, file, header string, apply func(t *testing.T, d database, folder string)) {
	onBoth(t, func(t *testing.T, d database) {
		box, err := outbox.New(d.open(t), d.dialect, outbox.Config{})
		check(t, err)
		parts := []string{header}
		for _, step := range box.Schema() {
			parts = append(parts, step.SQL)
		}
		folder := t.TempDir()
		check(t, os.WriteFile(filepath.Join(folder, file), []byte(strings.Join(parts, "\n")), 0o600))
		apply(t, d, folder)

		delivers(t, box)
		if applied, err := box.Migrate(t.Context()); err != nil || len(applied) > 0 {
			t.Errorf("Migrate applied %v, %v, want nothing left to do", applied, err)
		}
	})
}

func TestCleaner(t *testing.T) {
	onBoth(t, func(t *testing.T, d database) {
		box := d.outbox(t, d.open(t))
		truncate := func(suffixes ...string) {
			for _, suffix := range suffixes {
				_, err := box.DB().Exec("TRUNCATE TABLE outbox" + suffix)
				check(t, err)
			}
		}
		safe := []string{"", "_parked", "_done", "_inbox", "_revision", "_progress", "_audit", "_relay", "_receiver"}
		delivers(t, box)
		truncate(safe...)
		delivers(t, box)

		truncate(append(safe, "_lane", "_meta")...)
		if box.Check(t.Context()) == nil {
			t.Error("Check succeeded although the lanes' rows are missing, want an error")
		}
		_, err := box.Migrate(t.Context())
		check(t, err)
		delivers(t, box)
	})
}

func delivers(t *testing.T, box *outbox.Outbox) {
	check(t, box.Check(t.Context()))
	check(t, box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := box.Enqueue(ctx, tx, placed(1))
		return err
	}))
	if got := len(drain(t, box)); got != 1 {
		t.Errorf("got %d messages, want 1", got)
	}
}
