// Package rabbittest runs a real RabbitMQ in a container, for tests.
package rabbittest

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/testcontainers/testcontainers-go"
	tcexec "github.com/testcontainers/testcontainers-go/exec"

	"github.com/outbox-suite/outbox/internal/testing/dockertest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
)

// These are the credentials of the server's only account.
const (
	User     = "app"
	Password = "hunter2"
)

// A Server keeps its address and data across restarts.
type Server struct{ *dockertest.Container }

// Launch starts the image that the environment names, or skips the test. It copies files to
// /etc/rabbitmq, by name. The caller must remove the server.
func Launch(tb testing.TB, files map[string]string) *Server {
	tb.Helper()
	level.Server(tb, "RabbitMQ")
	const env = "OUTBOX_IMAGE_RABBITMQ_4"
	image := os.Getenv(env)
	if image == "" {
		need.Missing(tb, "rabbitmq", env+" names no image; rabbitmq:4 would do")
	}
	var copies []testcontainers.ContainerFile
	for name, text := range files {
		copies = append(copies, testcontainers.ContainerFile{ContainerFilePath: "/etc/rabbitmq/" + name, Reader: strings.NewReader(text), FileMode: 0o644})
	}
	return &Server{dockertest.Launch(tb, image, "5672/tcp", logIn, testcontainers.WithFiles(copies...),
		testcontainers.WithEnv(map[string]string{"RABBITMQ_DEFAULT_USER": User, "RABBITMQ_DEFAULT_PASS": Password}))}
}

// New launches a server that is removed when the test ends.
func New(tb testing.TB, files map[string]string) *Server {
	tb.Helper()
	s := Launch(tb, files)
	s.RemoveAfter(tb)
	return s
}

// URL returns the server's address with its account.
func (s *Server) URL() string { return url(s.Address) }

func url(address string) string { return "amqp://" + User + ":" + Password + "@" + address }

func logIn(_ context.Context, address string) error {
	conn, err := amqp.DialConfig(url(address), amqp.Config{Dial: amqp.DefaultDial(3 * time.Second)})
	if err != nil {
		return err
	}
	return conn.Close()
}

// Control runs rabbitmqctl.
func (s *Server) Control(ctx context.Context, args ...string) error {
	code, out, err := s.Exec(ctx, append([]string{"rabbitmqctl"}, args...), tcexec.Multiplexed())
	if err != nil {
		return err
	}
	if text, _ := io.ReadAll(out); code != 0 {
		return fmt.Errorf("rabbitmqctl %q: exit %d: %s", args, code, text)
	}
	return nil
}
