package database

import (
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestThrough(t *testing.T) {
	for dsn, want := range map[string]string{
		"postgres://db/x":                               "postgres://db/x?dial_address=proxy%3A9",
		"postgres:///x?":                                "postgres:///x?dial_address=proxy%3A9",
		"postgres://[::1],b/x?sslmode=require":          "postgres://[::1],b/x?sslmode=require&dial_address=proxy%3A9",
		"mysql://db/x?dial_address=tunnel:1":            "mysql://db/x?dial_address=proxy%3A9",
		"me:why?@tcp(db)/x":                             "me:why?@tcp(db)/x?dial_address=proxy%3A9",
		"sqlserver://db/instance":                       "sqlserver://proxy:9/instance?hostnameincertificate=db",
		"sqlserver://db?HostNameInCertificate=a":        "sqlserver://proxy:9?HostNameInCertificate=a",
		"sqlserver://db?servercertificate=a":            "sqlserver://proxy:9?servercertificate=a",
		"sqlserver://db?encrypt=DISABLE":                "sqlserver://proxy:9?encrypt=DISABLE",
		"me:why?@/x":                                    "me:why?@/x?dial_address=proxy%3A9",
		"dial_address=tunnel:1 host=db password='a b?'": "host=db password='a b?' dial_address='proxy:9'",
		`Data Source=tcp:db\a,1;`:                       `Data Source=tcp:db\a,1;server="proxy";port="9";hostnameincertificate="db"`,
		"odbc:server=db;Encrypt={disable}":              "odbc:server=db;Encrypt={disable};server={proxy};port={9}",
		"oracle://[::1]/x":                              "oracle://proxy:9/x",
	} {
		e, _ := EngineOf(dsn)
		if got := e.Through(dsn, "proxy:9"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// Through a proxy, TLS sends and verifies the DSN's host. The certificate is valid for 127.0.0.1, and not for localhost.
func TestThroughKeepsTheHostName(t *testing.T) {
	ca, config := cmdtest.Authority(t)
	_, port, _ := net.SplitHostPort(storetest.Listen(t, func(net.Conn) {}))
	var asked atomic.Value
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		asked.Store(hello.ServerName)
		return nil, nil
	}
	for form, serve := range map[string]func(net.Conn, *tls.Config) (string, error){
		"postgres://me:pw@%s:%s/db?connect_timeout=0&sslmode=verify-full&sslrootcert=%s": rdsPostgres,
		"me:pw@tcp(%s:%s)/db?allowCleartextPasswords=true&ca=%s":                         rdsMySQL,
	} {
		proxy := storetest.Listen(t, func(conn net.Conn) { _, _ = serve(conn, config) })
		for _, c := range []struct{ host, name, want string }{{"127.0.0.1", "", "thank you"}, {"localhost", "localhost", "not localhost"}} {
			dsn := fmt.Sprintf(form, c.host, port, ca)
			e, _ := EngineOf(dsn)
			db, err := e.Open(e.Through(dsn, proxy))
			if err != nil {
				t.Fatal(err)
			}
			err = db.PingContext(t.Context())
			_ = db.Close()
			if err == nil || !strings.Contains(err.Error(), c.want) || asked.Load() != c.name {
				t.Errorf("%s: got %v and the server name %q, want %q and %q", dsn, err, asked.Load(), c.want, c.name)
			}
		}
	}
}

func TestSiteNamesTheDatabase(t *testing.T) {
	for dsn, want := range map[string]string{
		"sqlserver://a@DB:1?database=shop":               "db:1/shop",
		"sqlserver://a@db/instance?database=shop":        "db/instance/shop",
		"sqlserver://a@db:1":                             "",
		`Server=tcp:DB\instance,1;Initial Catalog=shop`:  "db:1/instance/shop",
		"odbc:server=db;port=1;database={shop}":          "db:1/shop",
		"host=DB port=1 password='dbname=x' dbname=shop": "db:1/shop",
		"oracle://a@db:1/shop":                           "db:1/shop",
	} {
		e, _ := EngineOf(dsn)
		if got := (Server{DSN: dsn, Engine: e}).Site().Server; got != want {
			t.Errorf("%s: got %q, want %q", dsn, got, want)
		}
	}
}
