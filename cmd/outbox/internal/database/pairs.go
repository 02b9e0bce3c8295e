package database

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/engines/login"
)

// pairs describes an engine's DSNs of name=value pairs. They have no scheme, but no two of the drivers share a form.
type pairs struct {
	forms []*login.Form
	// The names of the options for the server and the database, and of others that only this driver has.
	host, database, own []string
}

var (
	postgresPairs = pairs{
		forms: []*login.Form{login.Spaces},
		host:  []string{"host"}, database: []string{"dbname", "database"}, own: []string{"dbname", "service", "sslmode"},
	}
	sqlserverPairs = pairs{
		forms: []*login.Form{login.Semicolons, login.Braces},
		host:  []string{"server", "data source", "address", "addr", "network address"}, database: []string{"database", "initial catalog"},
	}
)

// engineOfPairs finds the engine of a DSN of pairs.
func engineOfPairs(dsn string) (Engine, error) {
	for _, e := range engines {
		if slices.Contains(e.pairs.forms, login.FormOf(dsn)) && pairValue(dsn, slices.Concat(e.pairs.host, e.pairs.own)...) != "" {
			return e, nil
		}
	}
	return Engine{}, cli.Usagef("dsn does not show its engine: write pairs as \"host=name user=name …\" for PostgreSQL, "+
		"and as \"server=name;user id=name;…\" for SQL Server, or write one of\n%s", DSNForms())
}

// pairValue returns the last value that a DSN of pairs gives to any of the names.
func pairValue(dsn string, names ...string) (value string) {
	for _, o := range login.FormOf(dsn).Options(dsn) {
		if slices.Contains(names, o.Name) {
			value = o.Value
		}
	}
	return value
}

// PairsPassword returns the password of a DSN of pairs, or "" for any other DSN.
func PairsPassword(dsn string) string {
	if login.FormOf(dsn) == login.Query {
		return ""
	}
	return pairValue(dsn, "password", "pwd")
}

// URL returns a DSN as a URL, to tell where it leads. For pairs, it has only the server, the database and the search path.
func (e Engine) URL(dsn string) (*url.URL, error) {
	if login.FormOf(dsn) == login.Query {
		return url.Parse(dsn)
	}
	host, port := pairValue(dsn, e.pairs.host...), pairValue(dsn, "port")
	u := &url.URL{Scheme: e.schemes[0]}
	if e.Name == "sqlserver" { // tcp:host\instance,port
		var own string
		host, own, _ = strings.Cut(strings.TrimPrefix(host, "tcp:"), ",")
		host, u.Path, _ = strings.Cut(strings.Replace(host, `\`, `\/`, 1), `\`)
		port = cmp.Or(own, port)
	}
	u.Host = strings.TrimSuffix(host+":"+port, ":")
	if name := pairValue(dsn, e.pairs.database...); name != "" {
		u.Path += "/" + name
	}
	query := url.Values{}
	for _, name := range []string{"options", "search_path"} {
		if value := pairValue(dsn, name); value != "" {
			query.Set(name, value)
		}
	}
	u.RawQuery = query.Encode()
	return u, nil
}
