// Package rabbittest runs a real RabbitMQ in a container, for tests.
package rabbittest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	moby "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/testcontainers/testcontainers-go"
	tcexec "github.com/testcontainers/testcontainers-go/exec"

	"github.com/outbox-suite/outbox/internal/freeport"
	"github.com/outbox-suite/outbox/internal/testing/long"
)

// The server's only account.
const (
	User     = "app"
	Password = "hunter2"
)

// A Server keeps its address and data across restarts.
type Server struct {
	Address string // host:port

	docker *client.Client
	ctr    *testcontainers.DockerContainer
}

// Launch starts the image that the environment names, or skips the test. It copies files to
// /etc/rabbitmq, by name. The caller must remove the server.
func Launch(tb testing.TB, files map[string]string) *Server {
	tb.Helper()
	long.Skip(tb)
	const env = "OUTBOX_IMAGE_RABBITMQ_4"
	image := os.Getenv(env)
	if image == "" {
		if slices.Contains(strings.Split(os.Getenv("OUTBOX_REQUIRE"), ","), "rabbitmq") {
			tb.Fatalf("OUTBOX_REQUIRE asks for rabbitmq, but %s names no image", env)
		}
		tb.Skipf("not run against RabbitMQ: %s names no image; rabbitmq:4 would do", env)
	}
	var copies []testcontainers.ContainerFile
	for name, text := range files {
		copies = append(copies, testcontainers.ContainerFile{ContainerFilePath: "/etc/rabbitmq/" + name, Reader: strings.NewReader(text), FileMode: 0o644})
	}
	port := freeport.For(tb)
	docker, err := client.New(client.FromEnv)
	if err != nil {
		tb.Fatal(err)
	}
	s := &Server{Address: freeport.Address(port), docker: docker}
	s.ctr, err = testcontainers.Run(tb.Context(), image,
		testcontainers.WithEnv(map[string]string{"RABBITMQ_DEFAULT_USER": User, "RABBITMQ_DEFAULT_PASS": Password}),
		testcontainers.WithLabels(map[string]string{"outbox.containers.pid": strconv.Itoa(os.Getpid())}),
		testcontainers.WithFiles(copies...),
		testcontainers.WithExposedPorts("5672/tcp"),
		testcontainers.WithHostConfigModifier(func(hc *moby.HostConfig) {
			hc.PortBindings = network.PortMap{network.MustParsePort("5672/tcp"): {{HostIP: netip.MustParseAddr("127.0.0.1"), HostPort: strconv.Itoa(port)}}}
		}))
	if err == nil {
		err = s.await(tb.Context())
	}
	if err != nil {
		tb.Fatal(errors.Join(err, s.Remove()))
	}
	return s
}

// New launches a server that is removed when the test ends.
func New(tb testing.TB, files map[string]string) *Server {
	tb.Helper()
	s := Launch(tb, files)
	tb.Cleanup(func() {
		if err := s.Remove(); err != nil {
			tb.Error(err)
		}
	})
	return s
}

// Remove ends the server and deletes its data.
func (s *Server) Remove() error {
	return errors.Join(testcontainers.TerminateContainer(s.ctr, testcontainers.StopTimeout(0)), s.docker.Close())
}

// URL returns the server's address with its account.
func (s *Server) URL() string { return "amqp://" + User + ":" + Password + "@" + s.Address }

// await returns when the server lets clients in.
func (s *Server) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	for {
		conn, err := amqp.DialConfig(s.URL(), amqp.Config{Dial: amqp.DefaultDial(3 * time.Second)})
		if err == nil {
			return conn.Close()
		}
		if ctx.Err() != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// Kill sends SIGKILL and waits for the container to stop.
func (s *Server) Kill(ctx context.Context) error {
	if _, err := s.docker.ContainerKill(ctx, s.ctr.GetContainerID(), client.ContainerKillOptions{Signal: "SIGKILL"}); err != nil {
		return fmt.Errorf("kill the container: %w", err)
	}
	for {
		if state, err := s.ctr.State(ctx); err != nil || !state.Running {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// Start starts the server if it is down, and waits until it lets clients in.
func (s *Server) Start(ctx context.Context) error {
	if err := s.ctr.Start(ctx); err != nil {
		return err
	}
	return s.await(ctx)
}

// Pause freezes the server.
func (s *Server) Pause(ctx context.Context) error {
	_, err := s.docker.ContainerPause(ctx, s.ctr.GetContainerID(), client.ContainerPauseOptions{})
	return err
}

// Resume undoes Pause.
func (s *Server) Resume(ctx context.Context) error {
	_, err := s.docker.ContainerUnpause(ctx, s.ctr.GetContainerID(), client.ContainerUnpauseOptions{})
	return err
}

// Control runs rabbitmqctl.
func (s *Server) Control(ctx context.Context, args ...string) error {
	code, out, err := s.ctr.Exec(ctx, append([]string{"rabbitmqctl"}, args...), tcexec.Multiplexed())
	if err != nil {
		return err
	}
	if text, _ := io.ReadAll(out); code != 0 {
		return fmt.Errorf("rabbitmqctl %q: exit %d: %s", args, code, text)
	}
	return nil
}
