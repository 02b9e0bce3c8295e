package ora

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/outbox-suite/outbox/internal/testing/standin/ora/tns"
)

// A session implements [tns.Session].
type session struct {
	pg       *pgconn.PgConn
	executed func(string)
	prepared map[string]string // the names of PostgreSQL's statements, by text and argument types
	settings
}

func (c *session) Commit(ctx context.Context) error   { return c.end(ctx, "COMMIT") }
func (c *session) Rollback(ctx context.Context) error { return c.end(ctx, "ROLLBACK") }
func (c *session) Close(ctx context.Context)          { _ = c.pg.Close(ctx) }

// end ends the transaction. Once it has begun, a break does not stop it.
func (c *session) end(ctx context.Context, how string) error {
	c.frozen = nil
	if !c.begun() && !c.pg.IsClosed() {
		return nil
	}
	return c.send(context.WithoutCancel(ctx), how)
}

func (c *session) begun() bool { return c.pg.TxStatus() != 'I' }

func (c *session) send(ctx context.Context, text string) error {
	return oracleError(c.pg.Exec(ctx, text).Close())
}

func (c *session) Execute(ctx context.Context, call tns.Statement) (tns.Result, error) {
	s, err := translate(call.Text)
	if err != nil {
		return tns.Result{}, err
	}
	list, err := bind(call.Args, s.binds)
	if err != nil {
		return tns.Result{}, err
	}
	var results []*pgconn.Result
	own, err := c.admit(call, s)
	if err == nil && !own {
		results, err = c.run(ctx, s, list, c.needsTx(call, s))
	}
	if err == nil && call.Commit {
		err = c.Commit(ctx)
	}
	if err != nil {
		return tns.Result{}, err
	}
	c.executed(call.Text)
	return resultOf(s, results)
}

// needsTx reports whether a statement joins a transaction, or begins one that outlasts the call.
func (c *session) needsTx(call tns.Statement, s statement) bool {
	begins := !s.reads || c.serializable
	return c.begun() || begins && !call.Commit
}

// run returns a result for each row of an array, and none for DDL.
func (c *session) run(ctx context.Context, s statement, list []params, inTx bool) ([]*pgconn.Result, error) {
	switch s.verb {
	case "COMMIT", "ROLLBACK":
		return nil, c.send(context.WithoutCancel(ctx), s.text)
	case "SAVEPOINT":
		if !c.begun() {
			s.text = "BEGIN; " + s.text
		}
		return nil, c.send(context.WithoutCancel(ctx), s.text)
	case "SET":
		if c.begun() {
			return nil, ora(1453, "SET TRANSACTION must begin a transaction")
		}
		return nil, c.send(context.WithoutCancel(ctx), "BEGIN; "+s.text)
	case "CREATE", "ALTER", "DROP", "GRANT", "REVOKE", "TRUNCATE":
		if err := c.Commit(ctx); err != nil {
			return nil, err
		}
		return nil, c.send(ctx, s.text)
	}
	results, err := c.atomically(ctx, s, list, inTx)
	failure, ok := errors.AsType[*tns.Error](err)
	switch {
	case ok && failure.Code == 8177:
		c.split = true
	case ok && len(list) > 1 && concernsRow(failure):
		// Keep the rows that succeed, and report the first failure.
		failure.InArray = true
		for i := range list {
			_, _ = c.atomically(ctx, s, list[i:i+1], inTx)
		}
	}
	return results, err
}

// atomically runs s with each set of arguments in one round trip. A failure undoes these
// executions and leaves the transaction usable.
func (c *session) atomically(ctx context.Context, s statement, list []params, inTx bool) ([]*pgconn.Result, error) {
	var before, after []string
	if inTx && !c.begun() {
		before = append(before, "BEGIN")
	}
	if inTx {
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
		ctx := context.WithoutCancel(ctx)
		if c.pg.TxStatus() == 'E' && c.send(ctx, "ROLLBACK TO s; RELEASE s") != nil {
			c.Close(ctx)
		}
		return nil, oracleError(err)
	}
	return results[len(before):][:len(list)], nil
}
