package postgres

import (
	"context"
	"database/sql/driver"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/outbox-suite/outbox/internal/engines/login"
)

// connector is pgx's connector with clearer errors.
type connector struct {
	driver.Connector
	cleanups *cleanups
}

// newConnector returns a connector that gets the password for each connection from source, if source is not nil.
func newConnector(config *pgx.ConnConfig, source login.Source, options []stdlib.OptionOpenDB) connector {
	if source == nil {
		return connector{stdlib.GetConnector(*config, options...), new(cleanups)}
	}
	renew := func(ctx context.Context, c *pgconn.Config) (err error) {
		c.Password, err = source.Within(ctx, c.ConnectTimeout)
		return err
	}
	// Package tail connects with a copy of a pooled connection's settings, so the password in them may be outdated.
	config.AfterNetConnect = func(ctx context.Context, c *pgconn.Config, conn net.Conn) (net.Conn, error) {
		if c.RuntimeParams["replication"] == "" {
			return conn, nil
		}
		return conn, renew(ctx, c)
	}
	before := stdlib.OptionBeforeConnect(func(ctx context.Context, c *pgx.ConnConfig) error { return renew(ctx, &c.Config) })
	return connector{stdlib.GetConnector(*config, append(options, before)...), new(cleanups)}
}

// Connect implements [driver.Connector].
func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, connectError{err}
	}
	if own, ok := conn.(*stdlib.Conn); ok {
		c.cleanups.add(own.Conn().PgConn())
	}
	return conn, nil
}

// Close implements [io.Closer]. Package sql calls it after it has closed the idle connections.
func (c connector) Close() error {
	c.cleanups.wait()
	return nil
}

// connectError shortens pgx's list of connection attempts to one line. By default pgx tries each address with TLS and
// then without, so "the server has no TLS" is not the real cause of the failure.
type connectError struct{ err error }

func (e connectError) Unwrap() error { return e.err }

// SafeToRetry reports whether nothing was sent.
func (e connectError) SafeToRetry() bool {
	return errors.Is(e.err, login.ErrUnavailable) || pgconn.SafeToRetry(e.err)
}

func (e connectError) Error() string {
	if errors.Is(e.err, login.ErrUnavailable) {
		return e.err.Error()
	}
	head, rest, ok := strings.Cut(e.err.Error(), "\n\t")
	if !ok {
		return head
	}
	attempts := slices.Compact(strings.Split(rest, "\n\t"))
	var causes []string
	for _, attempt := range attempts {
		address, noTLS := strings.CutSuffix(attempt, "tls error: server refused TLS connection")
		retried := func(other string) bool { return other != attempt && strings.HasPrefix(other, address) }
		if !noTLS || !slices.ContainsFunc(attempts, retried) {
			causes = append(causes, attempt)
		}
	}
	return head + " " + strings.Join(causes, "; ")
}
