package database

import (
	"database/sql"
	"errors"
	"net/url"
	"regexp"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// AddServer adds an engine whose DSNs are URLs. Call it before any command runs.
func AddServer(scheme string, d dialect.Dialect, open func(dsn string) (*sql.DB, error)) {
	e := further(scheme, d)
	e.form = scheme + "://user:password@host:port/database?option=value"
	e.Open = lowered(discreet(open))
	engines = append(engines, e)
}

// AddEmbedded adds an engine whose DSNs name a file. Call it before any command runs.
func AddEmbedded(scheme string, d dialect.Dialect, open func(path string) (*sql.DB, error)) {
	e := further(scheme, d)
	e.form = scheme + ":path/to/file.db"
	e.File = filePath
	e.Open = func(dsn string) (*sql.DB, error) {
		path, err := filePath(dsn)
		if err != nil {
			return nil, err
		}
		return open(path)
	}
	engines = append(engines, e)
}

func further(scheme string, d dialect.Dialect) Engine {
	return Engine{Name: d.Name(), schemes: []string{scheme}, Dialect: func() dialect.Dialect { return d }, further: true}
}

// filePath returns what follows scheme: or scheme://.
func filePath(dsn string) (string, error) {
	_, path, _ := strings.Cut(dsn, ":")
	path = strings.TrimPrefix(path, "//")
	if path == "" || path == ":memory:" {
		return "", errors.New("dsn names no file: write its path after the scheme")
	}
	return path, nil
}

var errNoURL = errors.New("dsn cannot be parsed: write it as a URL, with special characters percent-encoded")

// discreet wraps open so that its errors do not show the DSN's secrets. It refuses a DSN in which it
// could not find them.
func discreet(open func(dsn string) (*sql.DB, error)) func(dsn string) (*sql.DB, error) {
	return func(dsn string) (*sql.DB, error) {
		u, err := url.Parse(dsn)
		if err != nil || u.Opaque != "" || secret.TornAfterHost(dsn) {
			return nil, errNoURL
		}
		db, err := open(dsn)
		if err == nil {
			return db, nil
		}
		text := strings.ReplaceAll(err.Error(), dsn, "the dsn")
		for _, s := range secretsOf(dsn) {
			if s != "" {
				text = strings.ReplaceAll(text, s, "xxxxx")
			}
		}
		return nil, errors.New(text)
	}
}

// secretPart matches a URL's password, or the value of an option whose name suggests a secret.
var secretPart = regexp.MustCompile(`(?i)://[^:/?]*:([^/?]*)@|[?&][^=&]*(?:pass|pwd|secret|token|key)[^=&]*=([^&]*)`)

// secretsOf returns a URL's secrets, both as written and decoded.
func secretsOf(dsn string) (secrets []string) {
	for _, m := range secretPart.FindAllStringSubmatch(dsn, -1) {
		password, _ := url.PathUnescape(m[1])
		option, _ := url.QueryUnescape(m[2])
		secrets = append(secrets, m[1], m[2], password, option)
	}
	return secrets
}
