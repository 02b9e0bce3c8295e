package sqlserver

import (
	"database/sql/driver"
	"errors"
	"reflect"
	"time"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/pool"
)

// Before go-mssqldb reads a reply, it waits until it has read the previous one, and ignores its context. If that
// reply has more than a few unread rows, the wait never ends, and its lock keeps even a rollback from closing them.
// That matters only in a shared transaction, where the next handler follows.
//
// Only a private field of the driver shows this beforehand. A wrapper of the connection could track the rows, but it
// would miss users' own pools, and hide the driver from sql.Conn.Raw.

var errOpenRows = errors.New("the handler left rows open: close each sql.Rows and scan each sql.Row before it returns")

var _ optional.Staller = (*store)(nil)

// CheckRows implements [optional.Staller].
func (*store) CheckRows(end driver.Tx) error {
	t, ok := end.(*transaction)
	if !ok {
		return nil
	}
	done := t.replyRead()
	if done == nil {
		return nil
	}
	select {
	case <-done:
		return nil
	case <-time.After(replyGrace):
		return errOpenRows
	}
}

// replyRead returns a channel that is closed once the driver has read the latest reply, or nil if there is none.
func (t *transaction) replyRead() (done <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ending || t.conn == nil {
		return nil
	}
	_ = t.conn.Raw(func(conn any) error {
		done = readDone(conn)
		return nil
	})
	return done
}

// readDone returns the driver's channel of that name, or nil.
func readDone(driverConn any) <-chan struct{} {
	conn, ok := pool.ConnAs[*mssql.Conn](driverConn)
	if !ok {
		return nil
	}
	done, _ := privateField(privateField(conn, "sess"), "readDone").(chan struct{})
	return done
}

// privateField returns a field of the struct that p points to, or nil if there is none.
func privateField(p any, name string) any {
	v := reflect.Indirect(reflect.ValueOf(p))
	if v.Kind() != reflect.Struct {
		return nil
	}
	field := v.FieldByName(name)
	if !field.CanAddr() {
		return nil
	}
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Interface()
}
