package database

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/receive"
)

// Server is a database whose pool is open, although it may not answer yet.
type Server struct {
	DSN    string
	Engine Engine
	DB     *sql.DB
}

// OpenServer opens the pool of a database that may be missing. It neither connects nor creates a file.
func OpenServer(dsn string) (s Server, err error) {
	s.DSN = dsn
	if s.Engine, err = EngineOf(dsn); err != nil {
		return s, err
	}
	if _, err = s.Engine.Path(dsn); err != nil {
		return s, err
	}
	open := s.Engine.Open
	if s.Exists() != nil && !s.Engine.further {
		open = s.Engine.OpenExisting
	}
	s.DB, err = open(dsn)
	return s, err
}

// Outbox returns an outbox of s without I/O. It may have the wrong number of lanes, so it must not write messages.
func (s Server) Outbox(t Target) (*outbox.Outbox, error) { return t.outbox(s.DB, s.Engine) }

// Exists fails if an embedded database's file is missing, since connecting would create it.
func (s Server) Exists() error { return s.Engine.exists(s.DSN) }

// Open returns an outbox of s that is ready. Unlike [Target.Open], it ignores the environment and
// never closes the pool. An outbox that is not ready comes with the error.
func (s Server) Open(ctx context.Context, t Target) (*Opened, error) {
	if err := s.Exists(); err != nil {
		return nil, err
	}
	o, err := t.Bind(t.checking(ctx), s.DB, s.Engine)
	if err != nil {
		return nil, err
	}
	return o, o.AddressError(o.CheckFound(ctx, o.Found))
}

// CheckReceiver reports what is wrong with the settings of a receiver and its outbox. It does no I/O.
func (s Server) CheckReceiver(t Target, cfg receive.Config) error {
	o, err := s.Outbox(t)
	if err == nil {
		_, err = receive.New(o, cfg)
	}
	return err
}
