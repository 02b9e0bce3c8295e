// Package drivername lets modernc.org/sqlite start beside another driver named "sqlite",
// such as github.com/glebarez/go-sqlite, which GORM programs use.
//
// Both register that name in init, and database/sql panics at the second. Neither can be
// told not to, and there is no Unregister. So this package takes the other driver out of
// the registry before modernc's init, and [Restore] puts it back afterwards. Without
// another driver it changes nothing.
//
// Go initializes the first package, by import path, whose imports are initialized. This
// path sorts between those of the two drivers, and the blank imports hold it back until
// the other driver can run. The test is in test/sqlite. Decision 67 in docs/internals/decisions.md
// lists the alternatives, and says when this package can go.
package drivername

import (
	_ "database/sql" // owns the registry
	"database/sql/driver"
	_ "net/url" // for the order of initialization
	_ "unsafe"  // for go:linkname

	_ "modernc.org/sqlite/lib" // for the order of initialization
)

const name = "sqlite"

// Package database/sql keeps this variable linkable; see https://go.dev/issue/67401.
//
//go:linkname drivers database/sql.drivers
var drivers map[string]driver.Driver

var other driver.Driver

func init() { //nolint:gochecknoinits // it must run between two other inits
	other = drivers[name]
	if other != nil {
		delete(drivers, name)
	}
}

// Restore gives the name back to the driver that had it first. Call it only from the init
// of a package that imports modernc.org/sqlite.
func Restore() {
	if other != nil {
		drivers[name] = other
	}
}
