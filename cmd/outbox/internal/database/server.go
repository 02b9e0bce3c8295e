package database

import (
	"database/sql"
)

// Server is the database of a shop file's entry.
type Server struct {
	DSN    string
	Engine Engine
	DB     *sql.DB
}

// Exists fails if an embedded database's file is missing, since connecting would create it.
func (s Server) Exists() error { return s.Engine.exists(s.DSN) }
