package integration_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"slices"
	"strings"

	"github.com/sijms/go-ora/v2/network"

	"github.com/outbox-suite/outbox/oracle/internal/guard"
)

// At SERIALIZABLE any insert can fail with ORA-08177, and a service then runs its transaction
// again. The shared suites do not, so their connections do it for them.

// openRetrying is open for sessions that may be SERIALIZABLE.
func openRetrying(dsn string, settings ...string) (*sql.DB, error) {
	connector, err := connectorOf(dsn)
	if err != nil {
		return nil, err
	}
	return guard.Pool(retrying{altered{connector, settings}}), nil
}

type retrying struct{ driver.Connector }

func (r retrying) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := r.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &retryingConn{Conn: conn.(guard.Conn)}, nil
}

type retryingConn struct {
	guard.Conn
	writes []sent // of the transaction
}

func (c *retryingConn) ResetSession(ctx context.Context) error {
	c.writes = nil
	return c.Conn.ResetSession(ctx)
}

func (c *retryingConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	c.writes = nil
	return c.Conn.BeginTx(ctx, opts)
}

// ExecContext rolls back and repeats the transaction's writes while an insert cannot serialize.
func (c *retryingConn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (result driver.Result, err error) {
	all := append(slices.Clip(c.writes), sent{text, args})
	todo := all[len(all)-1:]
	for range 10 {
		for _, s := range todo {
			if result, err = c.Conn.ExecContext(ctx, s.text, s.args); err != nil {
				break
			}
		}
		if e, ok := errors.AsType[*network.OracleError](err); !ok || e.ErrCode != 8177 || !strings.HasPrefix(text, "INSERT") {
			break
		}
		todo = append([]sent{{text: "ROLLBACK"}}, all...)
	}
	if err == nil {
		c.writes = all
	}
	return result, err
}

type sent struct {
	text string
	args []driver.NamedValue
}
