package pool

import "database/sql/driver"

// ConnAs returns the connection of type T that conn is or wraps. conn comes from sql.Conn.Raw.
// A wrapper must have a method that reveals its connection.
func ConnAs[T any](conn any) (inner T, ok bool) {
	if c, is := conn.(T); is {
		return c, true
	}
	switch c := conn.(type) {
	case interface{ Raw() driver.Conn }: // XSAM's otelsql
		return ConnAs[T](c.Raw())
	case interface{ WrappedConn() driver.Conn }: // Datadog
		return ConnAs[T](c.WrappedConn())
	case interface{ Unwrap() driver.Conn }:
		return ConnAs[T](c.Unwrap())
	}
	return inner, false
}
