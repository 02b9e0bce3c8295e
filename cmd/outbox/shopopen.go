package main

import (
	"database/sql"
	"net/url"
	"regexp"
	"strings"

	"github.com/outbox-suite/outbox/shop"
)

// shopPools holds one pool for each DSN.
type shopPools map[string]*sql.DB

func (pools shopPools) close() {
	for _, db := range pools {
		_ = db.Close() // no write is pending
	}
}

// shopServer is the database of an entry.
type shopServer struct {
	dsn    string
	engine engine
	db     *sql.DB
}

// dsnSite is where a DSN says that its sessions are.
type dsnSite struct {
	server string // all that sessions need in common to see the same schemas; "" if unknown
	schema string // the session's; "" if unknown
	only   bool   // the session has no other schema, and its name needs no quotes
}

var (
	// searchPath finds the first schema of PostgreSQL's setting, also within the option options.
	searchPath = regexp.MustCompile(`search_path="?([^",& ]+)(.?)`)
	mysqlSite  = regexp.MustCompile(`(?:^|@)tcp[46]?\(([^()]+)\)(/[^?]*)`)
	plainName  = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)
)

// site reads the DSN.
func (s shopServer) site() dsnSite {
	dsn := s.dsn
	if m := mysqlSite.FindStringSubmatch(dsn); m != nil && mysqlDriverForm(dsn) {
		dsn = "mysql://" + m[1] + m[2]
	}
	u, err := url.Parse(dsn)
	switch {
	case err != nil || u.Host == "":
		return dsnSite{}
	case s.engine.name == "mysql":
		return dsnSite{strings.ToLower(u.Host), strings.TrimPrefix(u.Path, "/"), len(u.Path) > 1 && !strings.ContainsAny(u.Path, "*?[")}
	case u.Path == "":
		return dsnSite{}
	}
	site := dsnSite{server: strings.ToLower(u.Host) + u.Path}
	query, _ := url.QueryUnescape(u.RawQuery)
	if m := searchPath.FindStringSubmatch(query); m != nil {
		site.schema, site.only = m[1], plainName.MatchString(m[1]) && (m[2] == "" || m[2] == "&")
	}
	return site
}

// open returns the database of e. It does not connect.
func (pools shopPools) open(p *process, e *shopEntry) (s shopServer, err error) {
	if s.dsn, err = e.url(p, "dsn"); err != nil {
		return s, err
	}
	if s.engine, err = engineOf(s.dsn); err == nil {
		_, err = s.engine.path(s.dsn)
	}
	if s.db = pools[s.dsn]; err == nil && s.db == nil {
		s.db, err = s.engine.open(s.dsn)
	}
	if err != nil {
		return s, e.at("dsn").errorf("%w", err)
	}
	pools[s.dsn] = s.db
	return s, nil
}

// exists fails if an embedded database's file is missing, since connecting would create it.
func (s shopServer) exists() error { return s.engine.exists(s.dsn) }

// on returns the entry for package shop, without publisher and relay.
func (e *shopEntry) on(s shopServer) shop.Entry {
	return shop.Entry{Name: e.name, DB: s.db, Dialect: s.engine.dialect(), Schema: e.flags.target.schema, Prefix: e.flags.target.prefix}
}
