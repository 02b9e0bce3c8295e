package shopfile

import (
	"database/sql"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/shop"
)

// Pools holds one pool for each DSN.
type Pools map[string]*sql.DB

// Close closes all pools.
func (pools Pools) Close() {
	for _, db := range pools {
		_ = db.Close() // no write is pending
	}
}

// Open returns the database of e. It does not connect.
func (pools Pools) Open(p *cli.Process, e *Entry) (s database.Server, err error) {
	dsn, err := e.url(p, "dsn")
	if err != nil {
		return s, err
	}
	if s, err = pools.open(dsn); err != nil {
		return s, e.at("dsn").errorf("%w", err)
	}
	return s, nil
}

func (pools Pools) open(dsn string) (s database.Server, err error) {
	s.DSN = dsn
	s.Engine, err = database.EngineOf(s.DSN)
	if err == nil {
		_, err = s.Engine.Path(s.DSN)
	}
	s.DB = pools[s.DSN]
	if err == nil && s.DB == nil {
		s.DB, err = s.Engine.Open(s.DSN)
	}
	if err == nil {
		pools[s.DSN] = s.DB
	}
	return s, err
}

// On returns the entry for package shop, without publisher and relay.
func (e *Entry) On(s database.Server) shop.Entry {
	return shop.Entry{Name: e.Name, DB: s.DB, Dialect: s.Engine.Dialect(), Schema: e.Flags.Target.Schema, Prefix: e.Flags.Target.Prefix}
}
