// Package tns serves Oracle's wire protocol to the real go-ora, for tests. A [Session] runs the statements.
//
// Oracle does not publish the protocol, so this package follows what go-ora 2.9 writes and reads.
// It proves our use of the driver, not Oracle. These rules come from reports and documentation:
//
//   - A break fails the running call with ORA-01013. If it comes too late for that call, it fails the next, even a rollback.
//   - A logoff commits, and a closed socket rolls back.
//   - A session holds at most 300 cursors.
//
// It has no encryption, out-of-band breaks, named binds, RETURNING or PL/SQL tables. A call that it cannot
// decode fails with ORA-03137 and ends the session.
package tns

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
)

// A Database has the users and their sessions. Users' names are in upper case, unless the client quoted them.
type Database interface {
	// Password returns a user's password, or "" for an unknown user.
	Password(user string) string
	// Open starts the session of a user who has given the right password.
	Open(ctx context.Context, user string) (Session, error)
}

// A Session runs one client's calls. An error that is no [*Error] closes the socket.
type Session interface {
	// Execute runs a statement. A break or a closed socket ends ctx.
	Execute(ctx context.Context, s Statement) (Result, error)
	Commit(ctx context.Context) error
	Rollback(ctx context.Context) error
	// Close ends the session and rolls back.
	Close(ctx context.Context)
}

// A Statement runs once for each row of Args. It has at least one row, which may be empty.
type Statement struct {
	Text   string
	Args   [][]Value
	Commit bool // commit after success
}

// A Result is what a statement did.
type Result struct {
	Changed int
	Columns []Column   // of a query
	Rows    [][][]byte // in the forms of [Value.Data]
	// Returns reports that the statement assigned the only value in Rows to its first bind.
	Returns bool
}

// A Column describes the values in one place of each row.
type Column struct {
	Name string
	Type Type
}

// An Error has an ORA number.
type Error struct {
	Code int
	Text string
	// InArray reports that only some rows of an array failed, and that the others ran.
	InArray bool
}

// Error returns the server's message, which ends with a newline.
func (e *Error) Error() string { return fmt.Sprintf("ORA-%05d: %s\n", e.Code, e.Text) }

// A Server listens on a local port.
type Server struct {
	listener net.Listener
	stop     context.CancelFunc
	running  sync.WaitGroup
	calls    atomic.Int64
}

// Listen serves db until Close.
func Listen(ctx context.Context, db Database) (*Server, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	s := &Server{listener: listener, stop: stop}
	s.running.Go(func() {
		for {
			socket, err := listener.Accept()
			if err != nil {
				return
			}
			s.running.Go(func() { s.serve(ctx, socket, db) })
		}
	})
	return s, nil
}

// Address returns the host and port.
func (s *Server) Address() string { return s.listener.Addr().String() }

// RoundTrips returns the number of calls that all sessions have made since their logins.
func (s *Server) RoundTrips() int { return int(s.calls.Load()) }

// Close closes all sockets, and waits until their sessions have ended.
func (s *Server) Close() error {
	err := s.listener.Close()
	s.stop()
	s.running.Wait()
	return err
}

// serve answers one client.
func (s *Server) serve(ctx context.Context, socket net.Conn, db Database) {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	link, err := accept(ctx, socket)
	if err != nil {
		return
	}
	c := newConn(link)
	c.negotiate()
	if c.session = c.login(ctx, db); c.session == nil {
		return
	}
	defer c.session.Close(context.WithoutCancel(ctx))
	for c.in.await() {
		s.calls.Add(1)
		if c.call(link.interruptible) != nil { //nolint:contextcheck // the link derives it from ctx
			return
		}
	}
}
