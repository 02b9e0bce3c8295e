package ora

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	goora "github.com/sijms/go-ora/v2"
)

// timeout bounds the calls that have no context, as go-ora's TIMEOUT does.
const timeout = time.Minute

// A conn is a connection. It also implements driver.Tx.
type conn struct {
	pg       *pgconn.PgConn
	executed func(string)
	inTx     bool              // statements do not commit
	prepared map[string]string // the names of PostgreSQL's statements, by text and argument types
	session
}

func (c *conn) Begin() (driver.Tx, error)           { return nil, errors.ErrUnsupported }
func (c *conn) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }
func (c *conn) Ping(ctx context.Context) error      { return oracleError(c.pg.Ping(ctx)) }
func (c *conn) Commit() error                       { return c.end("COMMIT") }
func (c *conn) Rollback() error                     { return c.end("ROLLBACK") }

func (c *conn) Close() error {
	_ = c.pg.Close(context.Background()) // the test may have closed the socket already
	return nil
}

func (c *conn) CheckNamedValue(v *driver.NamedValue) error {
	return new(goora.Connection).CheckNamedValue(v)
}

func (c *conn) ResetSession(context.Context) error {
	if c.pg.IsClosed() {
		return driver.ErrBadConn
	}
	return nil
}

// BeginTx sends nothing: the first statement begins the transaction.
func (c *conn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	if opts != (driver.TxOptions{}) {
		return new(goora.Connection).BeginTx(ctx, opts) // it refuses them before it uses the connection
	}
	c.inTx = true
	return c, nil
}

func (c *conn) end(how string) error {
	c.inTx, c.frozen = false, nil
	if !c.begun() && !c.pg.IsClosed() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := c.send(ctx, how)
	if c.pg.IsClosed() {
		return driver.ErrBadConn
	}
	return err
}

func (c *conn) begun() bool { return c.pg.TxStatus() != 'I' }

func (c *conn) send(ctx context.Context, text string) error {
	return oracleError(c.pg.Exec(ctx, text).Close())
}

func (c *conn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	results, err := c.run(ctx, text, args)
	if err == nil && len(args) > 0 {
		if out, ok := args[0].Value.(goora.Out); ok {
			_, err = fmt.Sscan(string(results[0].Rows[0][0]), out.Dest)
		}
	}
	var n int64
	for _, r := range results {
		n += r.CommandTag.RowsAffected()
	}
	return driver.RowsAffected(n), err
}

func (c *conn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	results, err := c.run(ctx, text, args)
	if err != nil || len(results) != 1 {
		return nil, cmp.Or(err, errors.New("not a single query"))
	}
	return rows{results[0]}, nil
}

// run returns a result for each row of an array bind, and none for DDL.
func (c *conn) run(ctx context.Context, text string, args []driver.NamedValue) (results []*pgconn.Result, err error) {
	s, err := translate(text)
	if err != nil {
		return nil, err
	}
	if len(args) != s.binds {
		return nil, ora(1008, fmt.Sprintf("%d arguments for %d binds", len(args), s.binds))
	}
	list, err := bind(args)
	if err != nil {
		return nil, err
	}
	own, err := c.admit(text, s)
	if err != nil {
		return nil, err
	}
	if own {
		s.verb = ""
	}
	switch s.verb {
	case "":
	case "COMMIT", "ROLLBACK":
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		err = c.send(ctx, s.text)
	case "SAVEPOINT":
		if c.inTx && !c.begun() {
			s.text = "BEGIN; " + s.text
		}
		err = c.send(ctx, s.text)
	case "SET":
		if c.begun() || !c.inTx {
			return nil, ora(1453, "SET TRANSACTION must begin a transaction")
		}
		err = c.send(ctx, "BEGIN; "+s.text)
	case "CREATE", "ALTER", "DROP", "GRANT", "TRUNCATE":
		if c.begun() {
			s.text = "COMMIT; " + s.text
		}
		err = c.send(ctx, s.text)
	default:
		if results, err = c.atomically(ctx, s, list); isCode(err, 8177) {
			c.split = true
		} else if err != nil && len(list) > 1 {
			// Keep the rows that succeed, and report the first failure.
			for i := range list {
				_, _ = c.atomically(ctx, s, list[i:i+1])
			}
		}
	}
	if err == nil && c.executed != nil {
		c.executed(text)
	}
	return results, err
}

// atomically runs s with each set of arguments in one round trip. A failure undoes these
// executions and leaves the transaction usable.
func (c *conn) atomically(ctx context.Context, s statement, list []params) ([]*pgconn.Result, error) {
	var before, after []string
	if c.inTx && !c.begun() {
		before = append(before, "BEGIN")
	}
	if c.inTx {
		before, after = append(before, "SAVEPOINT s"), append(after, "RELEASE s")
	}
	if s.wait != "" {
		before, after = append(before, "SET lock_timeout = '"+s.wait+"s'"), append(after, "RESET lock_timeout")
	}
	if c.serializable && s.verb == "INSERT" {
		args := fmt.Sprintf("$q$%s$q$, %t", s.target, !c.split)
		before = append(before, "SELECT set_config('standin.weight', weight("+args+")::text, true)")
		after = append([]string{"CALL serialize(" + args + ")"}, after...)
	}
	b := c.newBatch(ctx)
	for _, text := range before {
		b.add(text, params{})
	}
	for _, p := range list {
		for text := range strings.SplitSeq(s.text, nextWrite) {
			b.add(text, p)
		}
	}
	for _, text := range after {
		b.add(text, params{})
	}
	results, err := b.run()
	if err != nil {
		if c.pg.TxStatus() == 'E' && c.send(ctx, "ROLLBACK TO s; RELEASE s") != nil {
			_ = c.pg.Close(ctx)
		}
		return nil, oracleError(err)
	}
	return results[len(before):][:len(list)], nil
}
