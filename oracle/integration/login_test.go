package integration_test

import (
	"context"
	"database/sql/driver"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	goora "github.com/sijms/go-ora/v2"
	"github.com/sijms/go-ora/v2/network"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/standin/ora"
	"github.com/outbox-suite/outbox/oracle"
	"github.com/outbox-suite/outbox/oracle/internal/guard"
)

// TestRotation changes a password while a pool opens a connection for each use. The stand-in
// checks the DSN that go-ora would get.
func TestRotation(t *testing.T) {
	f := unmigrated(t, standInDSN(t))
	file := filepath.Join(t.TempDir(), "a secret")
	write := func(secret string) { f.OK(os.WriteFile(file, []byte(secret+"\n"), 0o600)) }
	var password atomic.Value
	write("first")
	password.Store("first")
	connector, err := ownConnector(with("oracle://me@host/service", "PASSWORD_FILE", file))
	f.OK(err)
	*peek.Field[func(context.Context, string) (driver.Conn, error)](connector, "connect") = func(ctx context.Context, dsn string) (driver.Conn, error) {
		if config, err := goora.ParseConfig(dsn); err != nil || config.UserID != "me" || config.Password != password.Load() {
			return nil, network.NewOracleError(1017)
		}
		return ora.Connector{DSN: f.DSN, Dial: dial}.Connect(ctx)
	}
	db := guard.Pool(connector)
	defer db.Close()
	db.SetMaxIdleConns(0)
	held, err := db.Conn(t.Context())
	f.OK(err)
	defer held.Close()

	const second = `s3c@r:e/t?#%ä`
	password.Store(second)
	f.Says(db.PingContext(t.Context()), "1017")
	f.OK(held.PingContext(t.Context()))
	write(second)
	f.OK(db.PingContext(t.Context()))

	f.OK(os.Remove(file))
	err = db.PingContext(t.Context())
	f.Says(err, "password_file")
	f.Is("class", oracle.New().Classify(err), dialect.Transient)
}
