//go:build outbox_nomodernc

package sqlite

// This file takes the place of modernc.go, which documents these functions.

import (
	"database/sql"
	"database/sql/driver"
	"errors"
)

func newConnector(string) (driver.Connector, error) {
	return nil, errors.New("the build tag outbox_nomodernc leaves out the driver of sqlite.Open: " +
		"open the file with sql.Open and your own driver, or build without the tag")
}

func isModernc(*sql.Conn) bool { return false }

func pagesRead(any) (int64, error) { return 0, errNoPages }
