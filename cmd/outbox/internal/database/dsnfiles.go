package database

import (
	"database/sql"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/login"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// A driverFile is a file that a driver reads by itself, without any limit.
type driverFile struct {
	option   string
	variable string // the environment variable that applies if the option is missing
	inside   string // the file's name, if the option names a folder
}

var (
	postgresFiles = []driverFile{
		{option: "sslrootcert", variable: "PGSSLROOTCERT"},
		{option: "sslcert", variable: "PGSSLCERT"},
		{option: "sslkey", variable: "PGSSLKEY"},
		{option: "passfile", variable: "PGPASSFILE"},
		{option: "servicefile", variable: "PGSERVICEFILE"},
	}
	sqlserverFiles = []driverFile{{option: "certificate"}, {option: "servercertificate"}}
	oracleFiles    = []driverFile{{option: "wallet", inside: "cwallet.sso"}, {option: "wallet", inside: "ewallet.p12"}}
)

// paths returns the possible paths of f, and the option or variable that names them.
func (f driverFile) paths(dsn string) (source string, paths []string) {
	for _, o := range login.FormOf(dsn).Options(dsn) {
		if login.Fold(o.Name) == f.option {
			plus, _ := url.PathUnescape(o.Written) // only some drivers read + as a space
			paths = append(paths, plus, o.Value)
		}
	}
	if paths == nil {
		return f.variable, []string{os.Getenv(f.variable)}
	}
	return "dsn option " + f.option, paths
}

// checkFiles refuses devices and large files. It returns the options and variables that name a named
// pipe, because only the driver may read a pipe.
func checkFiles(dsn string, files []driverFile) (pipes string, err error) {
	null, _ := os.Stat(os.DevNull)
	for _, f := range files {
		source, paths := f.paths(dsn)
		for _, path := range paths {
			file, err := os.Stat(filepath.Join(path, f.inside))
			switch {
			case path == "", err != nil: // the driver reports it
			case file.Mode().IsRegular() && file.Size() > secret.MaxSize:
				return "", fmt.Errorf("%s: the file is larger than %d KiB: check its name", source, secret.MaxSize>>10)
			case secret.FromShell(path), os.SameFile(file, null):
			case file.Mode()&fs.ModeDevice != 0:
				return "", fmt.Errorf("%s: the file is a device: name a regular file", source)
			case file.Mode()&fs.ModeNamedPipe != 0 && !strings.HasSuffix(pipes, source):
				pipes += " or " + source
			}
		}
	}
	return strings.TrimPrefix(pipes, " or "), nil
}

// bounded wraps open so that the files that the driver reads have the same limits as in package
// secret. wait is the timeout for a named pipe.
func bounded(open func(dsn string) (*sql.DB, error), files []driverFile, wait time.Duration) func(dsn string) (*sql.DB, error) {
	type result struct {
		db  *sql.DB
		err error
	}
	return func(dsn string) (*sql.DB, error) {
		pipes, err := checkFiles(dsn, files)
		if err != nil {
			return nil, err
		}
		if pipes == "" {
			return open(dsn)
		}
		done, late := make(chan result), make(chan struct{})
		go func() {
			db, err := open(dsn)
			select {
			case done <- result{db, err}:
			case <-late:
				if err == nil {
					_ = db.Close()
				}
			}
		}()
		select {
		case r := <-done:
			return r.db, r.err
		case <-time.After(wait):
			close(late)
			return nil, fmt.Errorf("%s: the file did not end within %v: name a regular file", pipes, wait)
		}
	}
}
