package kafkatest

import (
	"os"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
)

// These are the credentials of kfake's only user.
const (
	User     = "app"
	Password = "hunter2"
)

// Auth logs a client in.
func Auth() kgo.Opt { return kgo.SASL(plain.Auth{User: User, Pass: Password}.AsMechanism()) }

// A Server is a broker that keeps topics and committed offsets in files.
type Server struct {
	proctest.Process
	Address string // host:port
	dir     string // of Apache Kafka
}

// New starts kfake, which speaks Kafka's protocol, as a child of the test binary. It is killed when the test ends.
func New(tb testing.TB) *Server {
	tb.Helper()
	port := freeport.For(tb)
	s := &Server{Address: freeport.Address(port)}
	s.Args = []string{os.Args[0], "kfake", strconv.Itoa(port), tb.TempDir()}
	s.Launch(tb)
	return s
}

// Serve runs the server if [New] started this process. Call it first in TestMain.
func Serve() {
	proctest.Serve("kfake", func(args []string) error {
		port, err := strconv.Atoi(args[0])
		if err == nil {
			_, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(port), kfake.DataDir(args[1]),
				kfake.EnableSASL(), kfake.Superuser("PLAIN", User, Password))
		}
		return err
	})
}
