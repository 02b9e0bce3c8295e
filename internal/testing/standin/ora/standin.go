// Package ora executes Oracle statements on PostgreSQL 15 or newer, for tests.
//
// It listens on a local port, where package [tns] speaks to the real go-ora. So the driver logs in, encodes every argument
// and decodes every result. The stand-in translates the text of each statement. It behaves as Oracle does where the
// dialect relies on that:
//
//   - The first write or lock begins a transaction, and so does a query at SERIALIZABLE.
//   - An empty value is NULL, and a RAW holds 2,000 bytes.
//   - Errors have ORA numbers. A failed statement undoes only itself, and the rows of an array after a failed one still run.
//   - DDL commits.
//   - A user owns a schema of the same name, and sees only what was granted.
//   - Segments are deferred. At SERIALIZABLE, an insert fails if it creates one or splits an index.
//   - With parallel DML, a transaction cannot touch a table again that it has changed.
//   - A function's PL/SQL becomes PL/pgSQL, with imitations of the packages that it calls.
//
// It is not Oracle. Locks, plans, stored LOBs, JSON and character sets are PostgreSQL's, and it accepts
// some text that Oracle would refuse.
package ora

import (
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"net/url"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/outbox-suite/outbox/internal/testing/standin"
	"github.com/outbox-suite/outbox/internal/testing/standin/ora/tns"
)

//go:embed dictionary.sql
var dictionary string

//go:embed plsql.sql
var packages string

// Service is the name of the service in a stand-in's DSN.
const Service = "standin"

// Server is a stand-in with a PostgreSQL database of its own.
type Server struct {
	standin.Watcher
	own   *standin.Database
	wire  *tns.Server
	users users
}

// Start creates a database, given the DSN of a PostgreSQL superuser, and serves it until Close.
func Start(ctx context.Context, dsn string) (*Server, error) {
	own, err := standin.Create(ctx, dsn, dictionary+packages)
	if err != nil {
		return nil, err
	}
	own.Config.RuntimeParams = map[string]string{
		"search_path":        `"$user", public, pg_catalog`, // the dictionary's operators take precedence
		"synchronous_commit": "off",
		"enable_seqscan":     "off", // replaces Oracle's index hints
		"jit":                "off",
	}
	s := &Server{own: own}
	s.Admit(administrator, rand.Text())
	if s.wire, err = tns.Listen(ctx, database{s}); err != nil {
		return nil, errors.Join(err, own.Drop(context.WithoutCancel(ctx)))
	}
	return s, nil
}

// DSN returns the stand-in's address for go-ora, with the administrator's login.
func (s *Server) DSN() string {
	login := url.UserPassword(administrator, s.users.find(administrator).password)
	return (&url.URL{Scheme: "oracle", User: login, Host: s.wire.Address(), Path: Service}).String()
}

// Admit lets user log in as an administrator, and only with the given password.
func (s *Server) Admit(user, password string) {
	s.users.add(user, account{password: password, superuser: true})
}

// RoundTrips returns the number of calls that all sessions have made since their logins.
func (s *Server) RoundTrips() int { return s.wire.RoundTrips() }

// Close ends all sessions and drops the database.
func (s *Server) Close(ctx context.Context) error {
	return errors.Join(s.wire.Close(), s.own.Drop(ctx))
}

// executed notes a statement that has succeeded.
func (s *Server) executed(text string) {
	s.users.note(text)
	s.Executed(text)
}

// database implements [tns.Database].
type database struct{ *Server }

func (d database) Password(user string) string { return d.users.find(user).password }

func (d database) Open(ctx context.Context, user string) (tns.Session, error) {
	config := d.own.Config.Copy()
	if a := d.users.find(user); !a.superuser {
		config.User, config.Password = user, a.password
	}
	pg, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, oracleError(err)
	}
	return &session{pg: pg, executed: d.executed, prepared: make(map[string]string)}, nil
}
