package integration_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/sijms/go-ora/v2/network"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/oracle/internal/guard"
)

// TestOptions runs every operation with driver and session options that it must withstand.
func TestOptions(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		for name, c := range map[string]struct{ options, settings []string }{
			"Defaults":        {},
			"OneRowAtATime":   {options: []string{"PREFETCH_ROWS", "1"}},
			"DriversPrefetch": {options: []string{"PREFETCH_ROWS", "25"}},
			"StreamedLobs":    {options: []string{"LOB FETCH", "POST"}},
			"Serializable":    {settings: []string{"ISOLATION_LEVEL = SERIALIZABLE"}},
			"ParallelDML":     {settings: []string{parallelDML}},
			"Linguistic":      {settings: []string{"NLS_COMP = LINGUISTIC", "NLS_SORT = BINARY_CI"}},
			"TimeZone":        {settings: []string{"TIME_ZONE = '-11:00'"}},
			"Numbers":         {settings: []string{"NLS_NUMERIC_CHARACTERS = ',.'", "NLS_TERRITORY = GERMANY"}},
			"All":             {settings: oddSession},
		} {
			t.Run(name, func(t *testing.T) {
				if strings.Contains(strings.Join(c.settings, " "), "NLS_") {
					needsOracle(t, server.DSN, "it has no NLS settings")
				}
				f := unmigrated(t, with(server.DSN, c.options...))
				db, err := openRetrying(f.DSN, c.settings...)
				f.OK(err)
				defer db.Close()
				f.DB = db
				f.Migrate()
				f.everything()
			})
		}
	})
}

// At SERIALIZABLE any insert can fail with ORA-08177, and a real service then retries its transaction. The shared
// suites do not retry, so the connections below do it for them.

// openRetrying is like open, but its connections retry after ORA-08177.
func openRetrying(dsn string, settings ...string) (*sql.DB, error) {
	connector, err := connectorOf(dsn)
	if err != nil {
		return nil, err
	}
	return guard.Pool(retrying{altered{connector, settings}}, engine.Dialect), nil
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
	writes []sent // the writes of the current transaction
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
