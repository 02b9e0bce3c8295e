package embedding

import (
	"crypto/rand"
	"database/sql"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	mysqldriver "github.com/go-sql-driver/mysql"
	"xorm.io/xorm"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
)

// database is an empty database, with the driver and DSN that an application would use.
type database struct {
	dialect     dialect.Dialect
	driver, dsn string
	// url is the DSN for the command outbox.
	url string
}

func (d database) isMySQL() bool { return d.driver == "mysql" }

func (d database) open(t *testing.T) *sql.DB {
	db, err := sql.Open(d.driver, d.dsn)
	check(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func (d database) xorm(t *testing.T) *xorm.Engine {
	engine, err := xorm.NewEngine(d.driver, d.dsn)
	check(t, err)
	t.Cleanup(func() { _ = engine.Close() })
	return engine
}

// outbox returns an outbox on db, with its tables and the table orders.
func (d database) outbox(t *testing.T, db *sql.DB) *outbox.Outbox {
	box, err := outbox.New(db, d.dialect, outbox.Config{})
	check(t, err)
	_, err = box.Migrate(t.Context())
	check(t, err)
	check(t, box.Check(t.Context()))
	_, err = db.Exec(`CREATE TABLE orders (id serial PRIMARY KEY)`)
	check(t, err)
	return box
}

func onBoth(t *testing.T, test func(*testing.T, database)) {
	t.Run("postgres", func(t *testing.T) { test(t, onPostgres(t)) })
	t.Run("mysql", func(t *testing.T) { test(t, onMySQL(t)) })
}

func onPostgres(t *testing.T) database {
	u := create(t, "postgres", postgres.Open, " WITH (FORCE)")
	return database{postgres.New(), "pgx", u.String(), u.String()}
}

func onMySQL(t *testing.T) database {
	u := create(t, "mysql", mysql.Open, "")
	cfg := mysqldriver.NewConfig()
	cfg.Net, cfg.Addr, cfg.DBName, cfg.User, cfg.ParseTime = "tcp", u.Host, u.Path, u.User.Username(), true
	cfg.Passwd, _ = u.User.Password()
	return database{mysql.New(), "mysql", cfg.FormatDSN(), u.String()}
}

// onSQLite uses glebarez's driver, which has the name "sqlite" in this binary.
func onSQLite(t *testing.T) database {
	path := filepath.Join(t.TempDir(), "shop.db")
	const options = "?_pragma=busy_timeout(60000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)&_txlock=immediate"
	return database{sqlite.New(), "sqlite", path + options, "sqlite:" + path}
}

// create makes a database that lives as long as the test, and returns its URL.
func create(t *testing.T, engine string, open func(string) (*sql.DB, error), dropOptions string) *url.URL {
	variable := "OUTBOX_TEST_" + strings.ToUpper(engine) + "_DSN"
	dsn := os.Getenv(variable)
	if dsn == "" && !slices.Contains(strings.Split(os.Getenv("OUTBOX_REQUIRE"), ","), engine) {
		t.Skipf("no server: set %s", variable)
	}
	u, err := url.Parse(dsn)
	if err != nil || u.Host == "" {
		t.Fatalf("set %s to the URL of a server", variable)
	}
	admin, err := open(dsn)
	check(t, err)
	u.Path = "embedding_" + strings.ToLower(rand.Text())
	_, err = admin.Exec("CREATE DATABASE " + u.Path)
	check(t, err)
	t.Cleanup(func() {
		_, err := admin.Exec("DROP DATABASE " + u.Path + dropOptions)
		check(t, err)
		check(t, admin.Close())
	})
	return u
}

// withOption adds name=value to a DSN.
func withOption(dsn, option string) string {
	if strings.Contains(dsn, "?") {
		return dsn + "&" + option
	}
	return dsn + "?" + option
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
