package mysql_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/mysql"
)

// TestOpenErrors checks that no error about a DSN reveals part of the password.
func TestOpenErrors(t *testing.T) {
	for _, dsn := range []string{
		"mysql://me:s3cret@host:port/db",
		"mysql://me:s3cret%zz@host/db",
		"mysql://me:s3cret/more@host:x/db",
		"mysql://me:s3cret@host/db?tls=nowhere",
		"mysql://me:s3cret@host/db?kill_abandoned=s3cret",
		"me:s3cret@/db?kill_abandoned",
		"mysql://me:s3cret@host/db?loc=s3cret",
		"mysql://me:s3cret@host/db?parseTime=s3cret",
		"mysql://me:s3cret@host/db?timeout=s3cret;x=%zz",
		"mysql://me:x@127.0.0.1:1/s3cret@db:3306/shop",
		"mysql://me:x@127.0.0.1:1?s3cret@db:3306/shop",
		"mysql://me:x@127.0.0.1:1?a=s3cret@db",
		"mysql://me:1/s3cret@db/shop",
		"mysql:me:s3cret@host/db",
		"mariadb://me:s3cret@host/db#s3cret?x=y",
		"me:s3cret@tcp(host:3306/db",
		"me:s3cret@tcp(host:3306)db",
		"me:s3cret@/db?parseTime=s3cret",
		"me:s3cret@/db?collation=%zz",
		"s3cret",
	} {
		_ = storetest.OpenRefuses(t, mysql.Open, dsn)
	}
}

func TestParseURL(t *testing.T) {
	for dsn, want := range map[string]string{
		"mysql://me@tenant:p@ss@db.example/shop?tls=true": "me@tenant p@ss db.example:3306 db.example",
		"mysql://me:pass@[::1]:7/shop?tls=true":           "me pass [::1]:7 ::1",
	} {
		c, _, err := mysql.Parse(dsn)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join([]string{c.User, c.Passwd, c.Addr, c.TLS.ServerName}, " "); got != want {
			t.Errorf("user, password, address and TLS name are %q, want %q", got, want)
		}
	}
}

func TestOpenBoundsPool(t *testing.T) {
	db, err := mysql.Open("mysql://me@db.example/shop")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if got := db.Stats().MaxOpenConnections; got != 20 {
		t.Errorf("the pool opens %d connections, want 20", got)
	}
}
