package storetest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
)

// Listen starts a server that calls serve for each connection and then closes it. It returns the
// server's address.
func Listen(tb testing.TB, serve func(net.Conn)) string {
	tb.Helper()
	l := listen(tb)
	tb.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			serve(c)
			_ = c.Close()
		}
	}()
	return l.Addr().String()
}

// ClosedAddress returns an address on which the test has stopped listening.
func ClosedAddress(tb testing.TB) string {
	tb.Helper()
	l := listen(tb)
	_ = l.Close()
	return l.Addr().String()
}

func listen(tb testing.TB) net.Listener {
	tb.Helper()
	l, err := new(net.ListenConfig).Listen(tb.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	return l
}

// SecretFile writes a file that holds the password s3cret, and returns its path.
func SecretFile(tb testing.TB) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "a b")
	if err := os.WriteFile(path, []byte("s3cret\n"), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}

// OpenRefuses checks that open refuses dsn with an error that contains all parts, and returns it.
// No error in its chain may show the password s3cret.
func OpenRefuses(t *testing.T, open func(string) (*sql.DB, error), dsn string, parts ...string) error {
	t.Helper()
	db, err := open(dsn)
	if err == nil {
		_ = db.Close()
		t.Errorf("%q was opened, want an error", dsn)
		return nil
	}
	for e := err; e != nil; e = errors.Unwrap(e) {
		if text := fmt.Sprintf("%v %+[1]v %#[1]v", e); strings.Contains(text, "s3cret") {
			t.Errorf("the error for %q shows the password: %s", dsn, text)
		}
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("the error for %q is %q, want it to say %q", dsn, err, part)
		}
	}
	return err
}

// CheckOptions calls [OpenRefuses] for each DSN that has parts. The other DSNs must open.
func CheckOptions(t *testing.T, open func(string) (*sql.DB, error), dsns map[string][]string) {
	t.Helper()
	for dsn, parts := range dsns {
		if parts != nil {
			_ = OpenRefuses(t, open, dsn, parts...)
		} else if db, err := open(dsn); err != nil {
			t.Errorf("%q was refused: %v", dsn, err)
		} else {
			_ = db.Close()
		}
	}
}

// CheckFailedPassword checks an engine's OpenWithPassword. It must refuse a DSN with a password
// of its own, and a failure to get the password must be transient.
func CheckFailedPassword(t *testing.T, d dialect.Dialect, open func(string, func(context.Context) (string, error)) (*sql.DB, error)) {
	failing := func(dsn string) (*sql.DB, error) {
		return open(dsn, func(context.Context) (string, error) { return "", io.EOF })
	}
	addr := Listen(t, func(net.Conn) { t.Error("the pool connected without a password") })
	_ = OpenRefuses(t, failing, d.Name()+"://me:s3cret@"+addr+"/db")
	f := Fixture{TB: t, Engine: &Engine{Dialect: d, Open: failing}}
	err := f.Open(d.Name() + "://me@" + addr + "/db").PingContext(t.Context())
	f.Is(fmt.Sprint(err, " wraps the function's error"), errors.Is(err, io.EOF), true)
	f.HasClass(err, dialect.Transient)
}

// CheckRotation changes a secret while a pool opens a connection for each use. open opens a pool
// that reads the secret from file, as the given option says. admit makes the server accept only
// the given secret, and answer any other with refusal.
func (f *Fixture) CheckRotation(option string, open func(file string) *sql.DB, admit func(secret string), refusal string) {
	ctx, file := f.Context(), SecretFile(f)
	admit("s3cret")
	db := open(file)
	defer db.Close()
	db.SetMaxIdleConns(0)
	held, err := db.Conn(ctx)
	f.OK(err)
	defer held.Close()

	const second = `s3c;r"e:t=@/?#%ä`
	admit(second)
	f.Says(db.PingContext(ctx), refusal)
	f.OK(held.PingContext(ctx))
	f.OK(os.WriteFile(file, []byte(second+"\n"), 0o600))
	_, err = f.Store.Migrate(ctx, db)
	f.OK(err)

	f.OK(os.Remove(file))
	err = db.PingContext(ctx)
	f.Says(err, option)
	f.HasClass(err, dialect.Transient)
}
