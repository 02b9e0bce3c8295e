package sqlite_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/platform"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestOpenForms(t *testing.T) {
	folder := t.TempDir()
	t.Chdir(folder)
	if _, err := open(t, "my shop.db").ExecContext(t.Context(), `CREATE TABLE orders AS SELECT 1`); err != nil {
		t.Fatal(err)
	}
	absolute := "/" + strings.TrimPrefix(filepath.ToSlash(folder), "/")
	const settings = `SELECT foreign_keys, timeout, synchronous FROM orders, pragma_foreign_keys, pragma_busy_timeout, pragma_synchronous`
	for name, want := range map[string]string{
		"\ufeff my shop.db\r\n":                                    "0 10000 2",
		"my shop.db?":                                              "0 10000 2",
		"file:my%20shop.db#part":                                   "0 10000 2",
		"my shop.db?_pragma=foreign_keys(1)\n":                     "1 10000 2",
		"file:my shop.db?mode=rw&_fk=1&_timeout=7&_sync=3":         "1 7 3",
		"my shop.db?_pragma=busy_timeout=7&_pragma=SYNCHRONOUS(3)": "0 7 3",
		"file://" + absolute + "/my%20shop.db?_busy_timeout=7":     "0 7 2",
		"file://localhost" + absolute + "/my%20shop.db?mode=ro":    "0 10000 2",
	} {
		if got, err := read(t.Context(), open(t, name), settings); err != nil || !slices.Equal(got, []string{want}) {
			t.Errorf("%q: got %q, %v, want %q", name, got, err, want)
		}
		if file, err := sqlite.File(name); err != nil || filepath.Base(file) != "my shop.db" {
			t.Errorf("File(%q) = %q, %v, want my shop.db", name, file, err)
		}
	}
	for _, name := range []string{":memory:\n", ":memory:?_fk=1", "file::memory:?cache=shared", "file:ent?mode=memory"} {
		db := open(t, name)
		if file, err := sqlite.File(name); err != nil || file != "" || db.PingContext(t.Context()) != nil || db.Stats().MaxOpenConnections != 1 {
			t.Errorf("%q is not in memory: file %q, %v", name, file, err)
		}
	}
	if files, _ := filepath.Glob("*"); len(files) != 3 {
		t.Errorf("files are %q, want the database, its -shm and its -wal", files)
	}
}

func TestOptionsOfOtherDrivers(t *testing.T) {
	t.Chdir(t.TempDir())
	db := open(t, "file:shop.db?_cache_size=-64&_secure_delete=FAST&_rt=true&_cslike=1&_loc=auto&_mutex=full&_stmt_cache_size=9&_timefmt=sqlite")
	const settings = `SELECT *, 'a' LIKE 'A' FROM pragma_cache_size, pragma_secure_delete, pragma_recursive_triggers`
	if got, err := read(t.Context(), db, settings); err != nil || !slices.Equal(got, []string{"-64 2 1 0"}) {
		t.Errorf("got %q, %v, want each pragma set", got, err)
	}
}

func TestOpenRefusesForms(t *testing.T) {
	for name, remedy := range map[string]string{
		" \n":                       "name the database file",
		"file:?mode=rw":             "name the database file",
		"file://data/shop.db":       "file:///absolute",
		"file:100%.db":              "%25",
		"file:a%00b":                "NUL",
		"shop.db?foreign_keys=on":   "_pragma=name(value)",
		"shop.db?_cach_size=1":      `"_cach_size"`,
		"shop.db?_fk":               "has no value",
		"shop.db?_auth_pass=s3cret": "_pragma=name(value)",
		"shop.db?password_file=/x":  `"password_file" is not supported, because SQLite has no login`,
		"file:shop.db?fedauth=a":    `"fedauth" is not supported`,
		"shop.db?_fk=1;key=s3cret":  "name=value&name=value",
	} {
		_ = storetest.OpenRefuses(t, sqlite.Open, name, remedy)
	}
}

// TestOpenKeepsFileOfWholeName covers stored files that have the whole DSN as the
// file name.
func TestOpenKeepsFileOfWholeName(t *testing.T) {
	t.Chdir(t.TempDir())
	const name = "shop.db?_fk=1"
	platform.NeedsFileName(t, name)
	if _, err := open(t, "file:shop.db%3F_fk=1").ExecContext(t.Context(), `CREATE TABLE orders (id)`); err != nil {
		t.Fatal(err)
	}
	if _, err := read(t.Context(), open(t, name), `SELECT * FROM orders`); err != nil {
		t.Error(err)
	}
	if err := os.WriteFile("shop.db", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_ = storetest.OpenRefuses(t, sqlite.Open, name, "move away")
}
