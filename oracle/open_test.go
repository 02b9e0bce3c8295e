package oracle_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"testing"
	"time"

	driverpkg "github.com/sijms/go-ora/v2"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/oracle"
)

// TestOpenErrors checks that no error about a DSN reveals part of the password.
func TestOpenErrors(t *testing.T) {
	for _, dsn := range []string{
		"oracle://me:s3cret@host:port/service",
		"oracle://me:s3cret%zz@host/service",
		"oracle://me:s3cret/more@host:x/service",
		"oracle://me:s3cret@host/service?unknown=s3cret",
		"oracle://me:s3cret@host/service?TIMEOUT=s3cret",
		"oracle://me:s3cret@host/service?LOB+FETCH=s3cret",
		"oracle://me:s3cret@host/service?FAILOVER=3",
		"oracle://me:s3cret@host/service?TIMEOUT=1;x=%zz",
		"oracle://me:s3cret@host/",
		"oracle://me:s3cret@/service",
		"oracle://me:s3cret@host/service?WALLET=/nowhere/s3cret",
		"oracle:me:s3cret@host/service",
		"oracle://me:s3cret@host/service#s3cret?x=y",
		"mysql://me:s3cret@host/service",
		"me/s3cret@host:1521/service",
		"s3cret",
		"oracle://me:first@127.0.0.1:1/s3cret@host:1521/service",
		"oracle://me:1/s3cret@host/service",
	} {
		_ = storetest.OpenRefuses(t, oracle.Open, dsn)
	}
}

// TestOpenSettings checks that Open sets only options that the DSN omits.
func TestOpenSettings(t *testing.T) {
	const password = `p@:/?#[]%'"\ ä(`
	user := url.UserPassword("me", password).String()
	for dsn, want := range map[string]struct {
		server           string
		timeout, connect time.Duration
		prefetch         int
	}{
		"oracle://" + user + "@host/service":                                                         {"host:1521", 30 * time.Second, 10 * time.Second, 1000},
		"ORACLE://" + user + "@host:1234/service?timeout=5":                                          {"host:1234", 5 * time.Second, 10 * time.Second, 1000},
		"oracle://" + user + "@[::1]/service?SOCKET+TIMEOUT=0&Connection%20Timeout=3":                {"::1:1521", 0, 3 * time.Second, 1000},
		"oracle://" + user + "@host/service?PREFETCH_ROWS=25&READ%20TIMEOUT=1&CONNECT%20TIMEOUT=100": {"host:1521", time.Second, 100 * time.Second, 25},
	} {
		full, err := oracle.Complete(dsn)
		if err != nil {
			t.Errorf("%s: %v", dsn, err)
			continue
		}
		config, err := driverpkg.ParseConfig(full)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%s:%d", config.Servers[0].Addr, config.Servers[0].Port); got != want.server {
			t.Errorf("%s: the server is %s, want %s", dsn, got, want.server)
		}
		if config.Timeout != want.timeout || config.ConnectTimeout != want.connect || config.PrefetchRows != want.prefetch {
			t.Errorf("%s: timeout %v, connect timeout %v, prefetch %d, want %+v", dsn, config.Timeout, config.ConnectTimeout, config.PrefetchRows, want)
		}
		if config.UserID != "me" || config.Password != password || config.ServiceName != "service" {
			t.Errorf("%s: the user, the password or the service has changed", dsn)
		}
	}
	db, err := oracle.Open(" oracle://" + user + "@host/service\r\n")
	if err != nil {
		t.Fatal(err)
	}
	if n := db.Stats().MaxOpenConnections; n != 20 {
		t.Errorf("the pool holds %d connections, want 20", n)
	}
	if _, ok := db.Driver().(*driverpkg.OracleDriver); !ok {
		t.Errorf("go-ora's functions cannot use the driver %T", db.Driver())
	}
	_ = db.Close()
}

// TestReadTimeoutCloses checks that a read timeout closes the connection and is an unknown
// outcome, also in a TLS handshake. go-ora must see the connection as broken, so that it leaves the pool.
func TestReadTimeoutCloses(t *testing.T) {
	for name, options := range map[string]string{"Plain": "TIMEOUT=1", "TLS": "ssl=true&CONNECT+TIMEOUT=1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ended := make(chan error, 1)
			addr := storetest.Listen(t, func(c net.Conn) {
				_ = c.SetReadDeadline(time.Now().Add(await.Patience))
				_, err := io.Copy(io.Discard, c)
				ended <- err
			})
			db, err := oracle.Open("oracle://me:secret@" + addr + "/service?" + options)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = db.Close() }()
			err = db.PingContext(t.Context())
			if !errors.Is(err, io.EOF) || !errors.Is(err, os.ErrDeadlineExceeded) || oracle.New().Classify(err) != dialect.OutcomeUnknown {
				t.Errorf("Ping returned %v, want an error of class OutcomeUnknown that wraps both the EOF and the timeout", err)
			}
			if err := <-ended; err != nil {
				t.Errorf("the pool did not close the connection: %v", err)
			}
		})
	}
}
