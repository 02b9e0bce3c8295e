// Package natstest runs a real NATS server as a child process of the test binary.
package natstest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
)

// Every server has this user.
const (
	User     = "app"
	Password = "hunter2"
)

// Config describes a server. The zero value is a single server with JetStream.
type Config struct {
	// Name, ClusterPort and Routes make the server a node of a cluster.
	Name        string
	ClusterPort int
	Routes      []string
	// NoStreams disables JetStream.
	NoStreams bool
	// Users, Account and Limits add users, settings and JetStream limits to the account, in the
	// server's configuration language.
	Users, Account, Limits string
	// Storage limits the server's files, as in "1MB". Default: 4GB.
	Storage string
	// Domain is the JetStream domain.
	Domain string
	// Options adds settings to the server, in the same language.
	Options string
	// Program is the server's program. Default: the test binary, which must call [Serve].
	Program string
}

// A Server reads its Config at each start.
type Server struct {
	proctest.Process
	Config
	Address string // host:port

	folder string
}

// New starts a server that is killed when the test ends.
func New(tb testing.TB, c Config) *Server {
	tb.Helper()
	s := &Server{Config: c, Address: freeport.Address(freeport.For(tb)), folder: tb.TempDir()}
	s.Args = []string{os.Args[0], "nats-server", s.file()}
	if c.Program != "" {
		s.Args = []string{c.Program, s.file()}
	}
	if err := s.configure(); err != nil {
		tb.Fatal(err)
	}
	s.Launch(tb)
	return s
}

// Start starts a server that was killed.
func (s *Server) Start(ctx context.Context) error {
	if err := s.configure(); err != nil {
		return err
	}
	return s.Process.Start(ctx)
}

// URL returns the server's address with its user and password.
func (s *Server) URL() string { return "nats://" + User + ":" + Password + "@" + s.Address }

// StreamFolder returns the folder in which the server keeps a stream and its consumers.
func (s *Server) StreamFolder(stream string) string {
	return filepath.Join(s.folder, "jetstream", "shop", "streams", stream)
}

func (s *Server) file() string { return filepath.Join(s.folder, "nats.conf") }

func (s *Server) configure() error {
	text := fmt.Sprintf("listen: %q\n%s\n", s.Address, s.Options)
	account := fmt.Sprintf("users: [{user: %s, password: %s}\n%s]\n%s\n", User, Password, s.Users, s.Account)
	if !s.NoStreams {
		text += fmt.Sprintf("jetstream {store_dir: %q, max_mem: 64MB, max_file: %s, domain: %q}\n", s.folder, cmp.Or(s.Storage, "4GB"), s.Domain)
		account += "jetstream {" + s.Limits + "}\n"
	}
	if s.ClusterPort != 0 {
		text += fmt.Sprintf("server_name: %s\nserver_tags: [%[1]s]\n", s.Name)
		text += fmt.Sprintf("cluster {name: outbox, listen: %q, routes: [%s]}\n", freeport.Address(s.ClusterPort), strings.Join(s.Routes, ", "))
	}
	return os.WriteFile(s.file(), []byte(text+"accounts {shop {\n"+account+"}}\n"), 0o600)
}

// Serve runs the server if [New] started this process. Call it first in TestMain.
func Serve() {
	proctest.Serve("nats-server", func(args []string) error {
		o, err := server.ProcessConfigFile(args[0])
		if err != nil {
			return err
		}
		o.NoSigs = true
		o.AuthTimeout = await.Patience.Seconds()
		o.DisableShortFirstPing = true // a ping during a slow login fails that login
		s, err := server.NewServer(o)
		if err != nil {
			return err
		}
		s.Start()
		if !s.ReadyForConnections(time.Minute) {
			return errors.New("the server did not get ready")
		}
		return nil
	})
}

// Connect returns the test's own connection to one or more servers.
func Connect(tb testing.TB, servers string) jetstream.JetStream {
	tb.Helper()
	nc, err := nats.Connect(servers, nats.UserInfo(User, Password), nats.Timeout(time.Minute),
		nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(nc.Close)
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(time.Minute))
	if err != nil {
		tb.Fatal(err)
	}
	return js
}
