package sqlserver

import "github.com/outbox-suite/outbox/internal/sqlstore"

// Grants implements [dialect.Granter].
func (s *store) Grants() string { return s.name(sqlstore.Script(files, "schema/grants.sql")) }
