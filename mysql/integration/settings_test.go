package integration_test

import (
	"database/sql"
	"fmt"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestSettingsThatWork(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		for _, options := range []string{
			"charset=sjis&interpolateParams=true",
			"collation=gbk_bin",
			"character_set_results=binary&sql_select_limit=1000000",
			"character_set_client=gbk",
			"character_set_connection=latin1&character_set_results=latin1",
			"character_set_connection=latin1&interpolateParams=false",
			"sql_mode='ANSI,NO_BACKSLASH_ESCAPES,PAD_CHAR_TO_FULL_LENGTH'&group_concat_max_len=4",
		} {
			t.Run(options, func(t *testing.T) {
				f := unmigrated(t, server.DSN)
				enginetest.Journey(&f.Fixture, f.Open(without(server.DSN)+"?"+options))
			})
		}
	})
}

// ownPool opens a pool as a service does, without Open.
func (f *fixture) ownPool(options string) *sql.DB {
	f.Helper()
	u := dsns.Parse(f.DSN)
	password, _ := u.User.Password()
	db, err := sql.Open("mysql", fmt.Sprintf("%s:%s@tcp(%s)%s?%s", u.User.Username(), password, address(f.DSN), u.Path, options))
	f.OK(err)
	f.Cleanup(func() { _ = db.Close() })
	return db
}

// interpolating chooses a character set as a server's settings would. The driver itself refuses an unsafe one in the option charset.
func interpolating(charset string) string {
	return "interpolateParams=true&character_set_client=" + charset + "&character_set_connection=" + charset
}

func TestSettingsThatAreRefused(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		binary := "is binary"
		if f.isMariaDB() {
			binary = ""
		}
		for options, problem := range map[string]string{
			"charset=gbk&character_set_results=NULL":                 "",
			"charset=latin1&interpolateParams=true":                  "",
			interpolating("gbk"):                                     "SQL injection",
			interpolating("sjis"):                                    "SQL injection",
			interpolating("big5"):                                    "SQL injection",
			"character_set_connection=latin1":                        "character_set_connection is latin1",
			"character_set_connection=utf8mb3":                       "character_set_connection is utf8",
			"character_set_client=latin1":                            "character_set_client is latin1",
			"character_set_client=gbk&interpolateParams=true":        "character_set_client is gbk",
			"character_set_connection=latin1&interpolateParams=true": "character_set_connection is latin1",
			"character_set_connection=utf16":                         "character_set_connection is utf16",
			"character_set_results=utf16":                            "character_set_results is utf16",
			"charset=binary":                                         binary,
			"sql_select_limit=2":                                     "sql_select_limit is 2",
			"sql_select_limit=1000":                                  "sql_select_limit is 1000",
			"sql_select_limit=1000000":                               "",
		} {
			t.Run(options, func(t *testing.T) {
				g := f.in(t)
				enginetest.Names(&g.Fixture, g.ownPool(options), problem)
			})
		}
	})
}

// The server runs init_connect only for users without administrative privileges.
func TestServerChoosesTheCharacterSet(t *testing.T) {
	onOwnServers(t, func(t *testing.T, f *fixture) {
		for _, statement := range []string{"SET NAMES gbk", "SET CHARACTER SET sjis", "SET sql_mode = 'NO_BACKSLASH_ESCAPES'"} {
			t.Run(statement, func(t *testing.T) {
				g := unmigrated(t, f.DSN)
				g.Exec("CREATE DATABASE {schema}")
				user, dsn := g.newUser("")
				g.Exec("GRANT ALL ON {schema}.* TO " + user)
				g.Exec("SET GLOBAL init_connect = ?", statement)
				defer g.Exec("SET GLOBAL init_connect = ''")
				enginetest.Journey(&g.Fixture, g.Open(dsn))
			})
		}
	})
}

func TestOpenInterpolatesWhereThatIsSafe(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		for options, want := range map[string]bool{"": false, "charset=latin1": false, "interpolateParams=false": true, "charset=big5": true} {
			g := *f
			g.DB = f.Open(without(f.DSN) + "?" + options)
			g.DB.SetMaxOpenConns(1)
			g.Insert(storetest.Message("t", ""))
			var prepared int
			f.OK(g.DB.QueryRowContext(f.Context(), `SHOW SESSION STATUS LIKE 'Com_stmt_prepare'`).Scan(new(string), &prepared))
			f.Is(fmt.Sprintf("prepares statements with %q", options), prepared > 0, want)
		}
	})
}
