package postgres

import (
	"database/sql"
	"reflect"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/outbox-suite/outbox/internal/optional"
)

var _ optional.Borrower = (*store)(nil)

// Lender implements [optional.Borrower] for a result of stdlib.OpenDBFromPool, which reports no limit
// of its own. Neither package sql nor pgx reveals the pool behind it, so Lender reads two private fields that never change.
func (*store) Lender(db *sql.DB) (optional.Usage, bool) {
	connector := reflect.ValueOf(db).Elem().FieldByName("connector")
	if connector.Kind() != reflect.Interface || connector.Elem().Kind() != reflect.Struct {
		return optional.Usage{}, false
	}
	field := connector.Elem().FieldByName("pool")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*pgxpool.Pool]() || field.IsNil() {
		return optional.Usage{}, false
	}
	lender := (*pgxpool.Pool)(field.UnsafePointer())
	stat := lender.Stat()
	return optional.Usage{ID: lender, InUse: int(stat.AcquiredConns() + stat.ConstructingConns()), Size: int(stat.MaxConns())}, true
}
