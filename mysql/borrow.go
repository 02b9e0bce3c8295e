package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"reflect"
	"runtime"
	"sync"
	"weak"
)

// This file keeps the tags for pools that do not come from Open, whose connections cannot end their own sessions.

// borrow takes a connection from db. If it has been discarded by the time of back, back ends its session.
func borrow(ctx context.Context, db *sql.DB) (c *sql.Conn, back func(), err error) {
	c, err = db.Conn(ctx)
	if err != nil {
		return nil, nil, err
	}
	var t tag
	_ = c.Raw(func(conn any) error {
		t = ensureTag(ctx, conn)
		return nil
	})
	return c, func() {
		if err := c.Close(); err != nil { // it was closed already
			k := killer{db: db}
			k.kill(ctx, t)
		}
	}, nil
}

// tags maps a weak pointer to each connection to its tag.
var tags sync.Map

// ensureTag returns the tag of a driver's connection, and gives it one at its first use.
func ensureTag(ctx context.Context, conn any) tag {
	if _, own := conn.(*tagged); own {
		return ""
	}
	queryer, ok := conn.(driver.QueryerContext)
	address := addressOf(reflect.ValueOf(conn))
	if !ok || address == nil {
		return ""
	}
	key := weak.Make(address)
	if t, ok := tags.Load(key); ok {
		return t.(tag)
	}
	t := tagSession(ctx, queryer)
	if t == "" && ctx.Err() != nil {
		return "" // the next user tries again
	}
	tags.Store(key, t)
	runtime.AddCleanup(address, tags.Delete, any(key))
	return t
}

// addressOf returns the address that identifies a connection, or nil. A wrapper that is no pointer has the address of
// the connection inside it.
func addressOf(conn reflect.Value) *byte {
	switch conn.Kind() {
	case reflect.Pointer:
		return (*byte)(conn.UnsafePointer())
	case reflect.Interface:
		return addressOf(conn.Elem())
	case reflect.Struct:
		for field, value := range conn.Fields() {
			if field.Type.Implements(reflect.TypeFor[driver.Conn]()) {
				return addressOf(value)
			}
		}
	default:
	}
	return nil
}
