package database

import (
	"net/url"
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
	u, err := url.Parse(dsn)
	if err != nil {
		return dsn // Open refuses it
	}
	host := u.Hostname()
	u.Host = address
	if !e.further && e.Name == "sqlserver" && verifiesHost(u) {
		return withOption(u.String(), "hostnameincertificate", host)
	}
	return u.String()
}

// verifiesHost reports whether SQL Server's driver may compare a certificate with the URL's host.
func verifiesHost(u *url.URL) bool {
	return !strings.EqualFold(option(u, "encrypt"), "disable") && option(u, "hostnameincertificate") == "" && option(u, "servercertificate") == ""
}

// withOption appends an option to a URL, or to a DSN in the form of MySQL's driver.
func withOption(dsn, name, value string) string {
	tail := dsn
	if mysqlDriverForm(dsn) {
		tail = dsn[strings.LastIndex(dsn, ")/"):] // the password may have a question mark
	}
	separator := "&"
	switch {
	case !strings.Contains(tail, "?"):
		separator = "?"
	case strings.HasSuffix(tail, "?"), strings.HasSuffix(tail, "&"):
		separator = ""
	}
	return dsn + separator + name + "=" + url.QueryEscape(value)
}

// option returns the value of a URL's option, whatever the case of its name.
func option(u *url.URL, name string) string {
	for given, values := range u.Query() {
		if strings.EqualFold(given, name) {
			return values[0]
		}
	}
	return ""
}
