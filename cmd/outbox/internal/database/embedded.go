package database

import (
	"database/sql"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/sqlite"
)

// IsFileScheme reports whether scheme is an embedded database's own, so that a path follows it.
func IsFileScheme(scheme string) bool {
	e, err := EngineNamed(strings.ToLower(scheme))
	return err == nil && e.File != nil && strings.EqualFold(scheme, e.schemes[0])
}

// NamesDatabase reports whether a file: URI names an existing database of SQLite.
func NamesDatabase(uri string) bool {
	const magic = "SQLite format 3\x00"
	path, _ := sqlite.File(sqlitePath(uri))
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // a named pipe would block
		return false
	}
	file, err := os.Open(path) //nolint:gosec // the user names it
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()
	head, _ := io.ReadAll(io.LimitReader(file, int64(len(magic))))
	return string(head) == magic
}

// Path returns the file of an embedded database, or "" for a server.
func (e Engine) Path(dsn string) (string, error) {
	if e.File == nil {
		return "", nil
	}
	path, err := e.File(dsn)
	switch {
	case err != nil:
		return "", cli.Usage(err)
	case path == "":
		return "", cli.Usagef("a database in memory is not durable and is gone when the command ends: name a file")
	}
	return path, nil
}

// exists fails if an embedded database's file is missing, since opening would create it.
func (e Engine) exists(dsn string) error {
	path, err := e.Path(dsn)
	if path == "" {
		return err
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return errors.New("the database file does not exist: run `outbox migrate`, or check the path in the dsn")
	}
	return nil
}

// OpenExisting opens a pool that does not create an embedded database's file. Only SQLite can do that.
func (e Engine) OpenExisting(dsn string) (*sql.DB, error) {
	switch {
	case e.further:
		return nil, errors.ErrUnsupported
	case strings.Contains(dsn, "?"):
		return e.Open(dsn + "&mode=rw")
	}
	return e.Open(dsn + "?mode=rw")
}

// Scratch returns the DSN of an empty embedded database. Close its pool before you call remove.
func (e Engine) Scratch() (dsn string, remove func(), err error) {
	if !e.further {
		return "sqlite::memory:", func() {}, nil
	}
	folder, err := os.MkdirTemp("", "outbox-")
	if err != nil {
		return "", nil, err
	}
	return e.schemes[0] + ":" + filepath.Join(folder, "scratch.db"), func() { _ = os.RemoveAll(folder) }, nil
}
