// Package dsns changes the URLs that tests connect with.
package dsns

import (
	"net/url"
	"strings"
)

// Parse parses a DSN, and panics if it is not a URL.
func Parse(dsn string) *url.URL {
	u, err := url.Parse(dsn)
	if err != nil {
		panic("the server's DSN is not a URL") // the error could show a password
	}
	return u
}

// With sets options, given as pairs of a name and a value.
func With(dsn string, options ...string) string {
	u := Parse(dsn)
	query := u.Query()
	for i := 0; i < len(options); i += 2 {
		query.Set(options[i], options[i+1])
	}
	u.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20") // not every driver reads + as a space
	return u.String()
}

// WithUser sets the user and the password.
func WithUser(dsn, user, password string) string {
	u := Parse(dsn)
	u.User = url.UserPassword(user, password)
	return u.String()
}

// WithHost sets the host and the port.
func WithHost(dsn, address string) string {
	u := Parse(dsn)
	u.Host = address
	return u.String()
}

// WithDatabase sets the path, which names the database.
func WithDatabase(dsn, name string) string {
	u := Parse(dsn)
	u.Path = "/" + name
	return u.String()
}
