package database

import (
	"cmp"
	"net/url"
	"regexp"
	"strings"
)

// Site is the server and schema that a DSN connects to.
type Site struct {
	Server string // equal for DSNs whose sessions see the same schemas; "" if unknown
	Schema string // the session's default schema; "" if unknown
	Only   bool   // the session has no other schema, and its name needs no quotes
}

var (
	// searchPath matches the first schema in PostgreSQL's search_path, even inside the DSN option "options".
	searchPath = regexp.MustCompile(`search_path="?([^",& ]+)(.?)`)
	mysqlSite  = regexp.MustCompile(`(?:^|@)(?:tcp[46]?)?\(([^()]+)\)(/[^?]*)`)
	plainName  = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)
)

// Site returns the server and schema that the DSN names.
func (s Server) Site() Site {
	dsn := s.DSN
	if m := mysqlSite.FindStringSubmatch(dsn); m != nil && mysqlDriverForm(dsn) {
		dsn = "mysql://" + m[1] + m[2]
	}
	u, err := s.Engine.URL(dsn)
	switch {
	case err != nil || u.Host == "":
		return Site{}
	case s.Engine.Name == "mysql":
		return Site{strings.ToLower(u.Host), strings.TrimPrefix(u.Path, "/"), len(u.Path) > 1 && !strings.ContainsAny(u.Path, "*?[")}
	case s.Engine.DatabasePath(u) == "":
		return Site{}
	}
	site := Site{Server: strings.ToLower(u.Host) + s.Engine.DatabasePath(u)}
	if s.Engine.Name == "oracle" {
		site.Schema = oracleSchema(u) // not Only, because a logon trigger may choose another
		return site
	}
	query, _ := url.QueryUnescape(u.RawQuery)
	if m := searchPath.FindStringSubmatch(query); m != nil {
		site.Schema, site.Only = m[1], plainName.MatchString(m[1]) && (m[2] == "" || m[2] == "&")
	}
	return site
}

// oracleSchema returns the schema in which a session starts, which is its user's, or "" if the DSN does not show it.
func oracleSchema(u *url.URL) string {
	privilege := option(u, "dba privilege")
	if privilege != "" && !strings.EqualFold(privilege, "none") {
		return ""
	}
	user := cmp.Or(option(u, "proxy client name"), u.User.Username())
	if strings.ContainsAny(user, `"[`) { // a quoted name, or proxy[client]
		return ""
	}
	return user
}
