package containers

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"
)

// A Server is a database server that tests may use, shared by all tests of a process.
//
// A server in a container can be made to fail. Its DSN and its data stay the same afterwards. A test that makes
// a server fail must not run in parallel with another test on that server, and must leave the server running.
type Server struct {
	// Engine is the engine's name, such as "postgres".
	Engine string
	// Version is the version the server reports, such as "18.6".
	Version string
	// DSN connects as a superuser and contains the password. To log it, use String.
	DSN string

	from   string // where the server came from, for String
	docker *client.Client
	ctr    *testcontainers.DockerContainer // nil for a server given by its DSN
}

// String describes the server without its user and password.
func (s *Server) String() string {
	where := "an unreadable address"
	if u, err := url.Parse(s.DSN); err == nil {
		where = u.Host + u.Path
	}
	return fmt.Sprintf("%s %s at %s (%s)", s.Engine, s.Version, where, s.from)
}

// GoString is String, so that no format prints the password.
func (s *Server) GoString() string { return s.String() }

// CanRestart reports whether the server can be stopped, killed, paused and started. It is false for a
// server given by its DSN; those methods then return an error that matches [errors.ErrUnsupported].
func (s *Server) CanRestart() bool { return s.ctr != nil }

// Stop shuts the server down cleanly and waits. Its sessions end and new connections
// are refused.
func (s *Server) Stop(ctx context.Context) error {
	if s.ctr == nil {
		return s.unsupported("stop")
	}
	// The image's stop signal asks for a fast shutdown. Docker kills the server if it is still running
	// after ten seconds.
	return s.explain("stop", s.ctr.Stop(ctx, nil))
}

// Start starts a server that was stopped or killed and returns when it answers a
// query.
func (s *Server) Start(ctx context.Context) error {
	if s.ctr == nil {
		return s.unsupported("start")
	}
	if err := s.ctr.Start(ctx); err != nil {
		return s.explain("start", err)
	}
	// The log still has lines from earlier starts, so wait for a query instead.
	return s.explain("start", awaitAnswer(ctx, engines[s.Engine], s.DSN, s.exited))
}

// Kill ends all of the server's processes with SIGKILL, as a crash would, and
// returns when they are gone.
func (s *Server) Kill(ctx context.Context) error {
	if s.ctr == nil {
		return s.unsupported("kill")
	}
	// With SIGKILL, Docker waits until the container has ended.
	_, err := s.docker.ContainerKill(ctx, s.ctr.GetContainerID(), client.ContainerKillOptions{Signal: "SIGKILL"})
	return s.explain("kill", err)
}

// Pause freezes the server: connections stay open and new ones may be accepted, but
// nothing answers until [Server.Unpause].
func (s *Server) Pause(ctx context.Context) error {
	if s.ctr == nil {
		return s.unsupported("pause")
	}
	_, err := s.docker.ContainerPause(ctx, s.ctr.GetContainerID(), client.ContainerPauseOptions{})
	return s.explain("pause", err)
}

// Unpause resumes a paused server.
func (s *Server) Unpause(ctx context.Context) error {
	if s.ctr == nil {
		return s.unsupported("unpause")
	}
	_, err := s.docker.ContainerUnpause(ctx, s.ctr.GetContainerID(), client.ContainerUnpauseOptions{})
	return s.explain("unpause", err)
}

// Terminate removes the server and its data, in any state. It is idempotent. [Main]
// calls it for every server.
func (s *Server) Terminate(ctx context.Context) error {
	if s.ctr == nil {
		return s.unsupported("terminate")
	}
	// Skip the grace period, because nobody will read the data again.
	return s.explain("terminate", testcontainers.TerminateContainer(s.ctr,
		testcontainers.StopContext(ctx), testcontainers.StopTimeout(0)))
}

// exited returns an error if the container is not running.
func (s *Server) exited(ctx context.Context) error {
	state, err := s.ctr.State(ctx)
	if err != nil {
		return err
	}
	if !state.Running {
		return fmt.Errorf("exited with status %d", state.ExitCode)
	}
	return nil
}

func (s *Server) unsupported(verb string) error {
	return fmt.Errorf("%s %v: %w", verb, s, errors.ErrUnsupported)
}

func (s *Server) explain(verb string, err error) error {
	if err != nil {
		return fmt.Errorf("%s %v: %w", verb, s, err)
	}
	return nil
}
