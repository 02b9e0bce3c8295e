package postgres

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"reflect"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/pool"
)

// A sql.DB may borrow its connections from a pgxpool, its lender. It then reports no limit and no idle connections, and
// a connection that it closes only returns to the lender.

var _ optional.Borrower = (*store)(nil)

// Lender implements [optional.Borrower].
func (s *store) Lender(db *sql.DB) (optional.Usage, bool) {
	lender := s.adopt(db)
	if lender == nil {
		return optional.Usage{}, false
	}
	stat := lender.Stat()
	return optional.Usage{ID: lender, InUse: int(stat.AcquiredConns() + stat.ConstructingConns()), Size: int(stat.MaxConns())}, true
}

// A loan records the lender that was found for db, or nil.
type loan struct {
	db     *sql.DB
	lender *pgxpool.Pool
}

// adopt returns db's lender, or nil if it knows of none. As pgx requires, it makes such a db keep
// no idle connections, since the lender's other users could not get those.
func (s *store) adopt(db *sql.DB) *pgxpool.Pool {
	if found := s.loan.Load(); found != nil && found.db == db {
		return found.lender
	}
	lender := s.lender
	if lender == nil {
		lender = findLender(db)
	}
	if lender != nil {
		db.SetMaxIdleConns(0)
	}
	s.loan.Store(&loan{db, lender})
	return lender
}

// findLender follows db's connector through its wrappers. Neither package sql nor pgx reveals a lender, so it reads
// private fields. It gives up at a wrapper that may choose among several.
func findLender(db *sql.DB) *pgxpool.Pool {
	const steps = 32 // in case the wrappers form a loop
	v := reflect.ValueOf(db)
	for range steps {
		switch v.Kind() {
		case reflect.Pointer, reflect.Interface:
			if v.Type() == lenderType {
				return (*pgxpool.Pool)(v.UnsafePointer())
			}
			v = v.Elem()
		case reflect.Struct:
			v = onlySource(v)
		default:
			return nil
		}
	}
	return nil
}

var lenderType = reflect.TypeFor[*pgxpool.Pool]()

// onlySource returns the field of a struct that is a connector or a lender, or the zero Value unless there is just one.
func onlySource(v reflect.Value) reflect.Value {
	var sources []reflect.Value
	for field, value := range v.Fields() {
		if field.Type == lenderType || field.Type.Implements(reflect.TypeFor[driver.Connector]()) {
			sources = append(sources, value)
		}
	}
	if len(sources) != 1 {
		return reflect.Value{}
	}
	return sources[0]
}

// RenewLender implements [optional.Borrower].
func (s *store) RenewLender(ctx context.Context, db *sql.DB) (closed int, futile bool) {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	if lender := s.adopt(db); lender != nil {
		if staysReadOnly(ctx, lender) {
			return 0, true
		}
		closed = int(lender.Stat().TotalConns())
		lender.Reset()
		return closed, false
	}
	if db.Stats().Idle > 0 {
		return 0, false // it keeps its own connections
	}
	// There may be a lender that a wrapper hides.
	for {
		dropped, old := dropReadOnly(ctx, db)
		if dropped {
			closed++
		}
		if !old { // if even a new session only reads, replacing others would not help
			return closed, false
		}
	}
}

// staysReadOnly reports whether a new connection of lender is known to be read-only. It connects through a copy of the
// pool, so the application's hooks supply the password and the settings.
func staysReadOnly(ctx context.Context, lender *pgxpool.Pool) bool {
	config := lender.Config()
	config.MinConns, config.MinIdleConns = 0, 0
	probe, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return false
	}
	defer func() { go probe.Close() }() // Close may wait long for a server that does not answer
	var readOnly bool
	err = probe.QueryRow(ctx, toPrimary(readOnlySQL), pgx.QueryExecModeExec).Scan(&readOnly, nil)
	return err == nil && readOnly
}

// renewTimeout bounds the search for read-only sessions.
const renewTimeout = time.Second

// readOnlySQL reports whether the session only reads, and whether it is older than renewTimeout.
const readOnlySQL = `
SELECT current_setting('transaction_read_only') = 'on', coalesce(backend_start < now() - interval '1 second', false)
FROM pg_catalog.pg_stat_activity WHERE pid = pg_backend_pid()`

// dropReadOnly closes db's next session if that only reads. old reports whether the closed session was older than renewTimeout.
func dropReadOnly(ctx context.Context, db *sql.DB) (dropped, old bool) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return false, false
	}
	defer func() { _ = conn.Close() }()
	var readOnly bool
	if _, err := query1(ctx, conn, []any{&readOnly, &old}, toPrimary(readOnlySQL)); err != nil || !readOnly {
		return false, false
	}
	// A pgxpool closes a connection that returns in a transaction. That works through any wrapper.
	_ = run(ctx, conn, "BEGIN")
	pool.Discard(conn)
	return true, old
}
