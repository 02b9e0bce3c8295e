package database

import (
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/internal/engines/login"
)

// DatabasePath returns the path that names a DSN's database on its host, or "".
func (e Engine) DatabasePath(u *url.URL) string {
	if name := option(u, "database"); e.Name == "sqlserver" && name != "" {
		return strings.TrimSuffix(u.Path, "/") + "/" + name // the URL's path names an instance
	}
	return u.Path
}

// Through returns a DSN that reaches its server through a TCP proxy at address. Where the driver allows it, the
// server's certificate is still checked against the original host.
func (e Engine) Through(dsn, address string) string {
	if !e.further && (e.Name == "postgres" || e.Name == "mysql") {
		dsn, _, _ = login.Cut(dsn, login.DialAddress)
		return withOption(dsn, login.DialAddress, address)
	}
	u, err := e.URL(dsn)
	if err != nil {
		return dsn // Open refuses it
	}
	host := u.Hostname()
	u.Host = address
	through := u.String()
	if login.FormOf(dsn) != login.Query { // the last value counts
		proxy, port, _ := net.SplitHostPort(address)
		through = withOption(withOption(dsn, "server", proxy), "port", port)
	}
	if !e.further && e.Name == "sqlserver" && verifiesHost(dsn) {
		return withOption(through, "hostnameincertificate", host)
	}
	return through
}

// verifiesHost reports whether SQL Server's driver may compare a certificate with the DSN's host.
func verifiesHost(dsn string) bool {
	return !slices.ContainsFunc(login.FormOf(dsn).Options(dsn), func(o login.Option) bool {
		name := login.Fold(o.Name)
		return name == "encrypt" && strings.EqualFold(o.Value, "disable") || o.Value != "" && (name == "hostnameincertificate" || name == "servercertificate")
	})
}

// withOption appends an option to a DSN of any form.
func withOption(dsn, name, value string) string {
	tail := dsn
	if mysqlDriverForm(dsn) {
		tail = dsn[mysqlHead.FindStringIndex(dsn)[1]:] // the password may have a question mark
	}
	if login.FormOf(dsn) == login.Query && !strings.Contains(strings.TrimSuffix(tail, "?"), "?") {
		return strings.TrimSuffix(dsn, "?") + "?" + name + "=" + url.QueryEscape(value)
	}
	return login.Append(dsn, name, value)
}

// mysqlHead matches a DSN in the form of MySQL's driver, up to the name of its database.
var mysqlHead = regexp.MustCompile(`(?s)^.*(\)|@|@tcp|@unix)/`)

// option returns the value of a URL's option, whatever the case of its name.
func option(u *url.URL, name string) string {
	for given, values := range u.Query() {
		if strings.EqualFold(given, name) {
			return values[0]
		}
	}
	return ""
}
