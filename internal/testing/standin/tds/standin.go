// Package tds executes the dialect's T-SQL on PostgreSQL, for tests.
//
// It listens on a local port and speaks just enough TDS for go-mssqldb, so the real
// driver encodes every argument and decodes every result. It translates the text of each
// statement, and refuses functions, hints and settings that it does not know.
//
// It is not SQL Server: plans, comparisons and the locks between writers are PostgreSQL's, and its catalog and
// error numbers only follow Microsoft's reference. Reads keep no shared locks or range locks. Only with
// READ_COMMITTED_SNAPSHOT OFF, and outside procedures, do they wait for, skip or see uncommitted writes.
//
// It translates a procedure's text into PL/pgSQL, statement by statement. It ignores collations and
// the lengths of variables, has no ownership chains, and undoes a whole TRY block after an error.
package tds

import (
	"context"
	_ "embed" // for the catalog
	"errors"
	"net"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/outbox-suite/outbox/internal/testing/standin"
)

//go:embed catalog.sql
var catalog string

//go:embed procedures.sql
var procedures string

//go:embed locks.sql
var locks string

// Options are the settings of the database. Both are OFF in a new database of SQL Server, and ON in Azure SQL Database.
type Options struct {
	ReadCommittedSnapshot  bool
	AllowSnapshotIsolation bool
}

// Server is a stand-in with a PostgreSQL database of its own.
type Server struct {
	standin.Watcher
	own       *standin.Database
	listener  net.Listener
	stop      context.CancelFunc
	sessions  sync.WaitGroup
	planner   atomic.Pointer[Planner]
	secrets   sync.Map // by user
	secondary atomic.Bool
	options   Options
	writes    writes
}

// Start is [StartWith] with both settings ON.
func Start(ctx context.Context, dsn string) (*Server, error) {
	return StartWith(ctx, dsn, Options{ReadCommittedSnapshot: true, AllowSnapshotIsolation: true})
}

// StartWith creates a database on the PostgreSQL server of dsn and serves it until Close.
func StartWith(ctx context.Context, dsn string, options Options) (*Server, error) {
	own, err := standin.Create(ctx, dsn, catalog+procedures+locks)
	if err != nil {
		return nil, err
	}
	own.Config.RuntimeParams = map[string]string{"enable_seqscan": "off", "jit": "off", "plan_cache_mode": "force_generic_plan"}
	own.Config.RuntimeParams["standin.read_committed_snapshot"] = strconv.FormatBool(options.ReadCommittedSnapshot)
	s := &Server{own: own, options: options}
	s.writes.by = make(map[*session][]version)
	if s.listener, err = new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0"); err != nil {
		return nil, errors.Join(err, own.Drop(context.WithoutCancel(ctx)))
	}
	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.sessions.Go(func() {
		for {
			conn, err := s.listener.Accept()
			if err != nil {
				return
			}
			s.sessions.Go(func() { s.serve(ctx, conn) })
		}
	})
	return s, nil
}

// DSN returns the stand-in's address for go-mssqldb. PostgreSQL checks the password.
// With ApplicationIntent=ReadOnly a session is read-only, as on a secondary replica.
// With encrypt=true it shows a self-signed certificate whose serial number is negative.
func (s *Server) DSN() string {
	own := s.own.Config
	u := url.URL{
		Scheme: "sqlserver", User: url.UserPassword(own.User, own.Password), Host: s.listener.Addr().String(),
		RawQuery: "encrypt=disable&database=" + own.Database,
	}
	return u.String()
}

// Admit lets user log in as the owner, and only with the given secret. If user is empty, secret is an access token.
func (s *Server) Admit(user, secret string) { s.secrets.Store(user, secret) }

// SetSecondary decides whether new sessions are read-only, as when the server's name leads to a secondary replica.
func (s *Server) SetSecondary(on bool) { s.secondary.Store(on) }

// Exec runs PostgreSQL's own SQL in the stand-in's database.
func (s *Server) Exec(ctx context.Context, sql string) error { return s.own.Exec(ctx, sql) }

// A Planner makes batches fail with error 8622, as if their hints allowed no plan.
type Planner struct {
	Refuses func(text string) bool
	// Late lets the batch run first, so that the error follows its rows.
	Late bool
}

// Plan asks p about every batch, until stop is called.
func (s *Server) Plan(p Planner) (stop func()) {
	s.planner.Store(&p)
	return func() { s.planner.Store(nil) }
}

// Close ends all sessions and drops the database.
func (s *Server) Close(ctx context.Context) error {
	err := s.listener.Close()
	s.stop()
	s.sessions.Wait()
	return errors.Join(err, s.own.Drop(ctx))
}

// serve answers one client. It keeps reading while a request runs, because an attention
// or a closed connection cancels the request.
func (s *Server) serve(ctx context.Context, socket net.Conn) {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	conn, err := greet(ctx, socket)
	if err != nil {
		return
	}
	session := &session{server: s, prepared: make(map[string]*pgconn.StatementDescription)}
	defer session.close(context.WithoutCancel(ctx))

	var running sync.WaitGroup
	cancel := func() {}
	for {
		request, err := readRequest(conn)
		cancel()
		running.Wait()
		if err != nil {
			return
		}
		requestCtx, stop := context.WithCancel(ctx)
		cancel = stop
		running.Go(func() {
			answer := session.answer(requestCtx, request)
			if session.pg != nil && session.pg.IsClosed() || answer.send(conn) != nil {
				hangUp()
			}
		})
	}
}
