// Package artemistest starts ActiveMQ Artemis for tests.
package artemistest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/test/internal/ciscript"
)

// These are the credentials of the user with all rights.
const (
	User     = "app"
	Password = "hunter2"
)

// Guest is a second user. It may only send, and not to addresses that begin with "private.". See [Server.SetPassword].
const Guest = "guest"

// Relay is a third user, with [Password]. It has only the role of that name, which a test may give rights.
const Relay = "relay"

// A Server keeps its address and journal across restarts. It does not create addresses that begin with "missing.".
type Server struct {
	proctest.Process
	Address string // host:port
	dir     string

	mu     sync.Mutex
	admin  *admin // nil until it is needed, and after an error
	resets int    // counts the changes of the password
}

var script = ciscript.New("artemis", "jars")

// Start starts a server, which is killed when the test ends. Each broker property has the form name=value.
// Start skips the test without a JDK and Maven, and unless slow tests run.
func Start(tb testing.TB, properties ...string) *Server {
	tb.Helper()
	level.Server(tb, "Artemis")
	for _, name := range []string{"java", "javac", "mvn"} {
		if _, err := exec.LookPath(name); err != nil {
			need.Missing(tb, "artemis", err)
		}
	}
	path := script(tb)
	port := freeport.For(tb)
	s := &Server{Address: freeport.Address(port), dir: tb.TempDir()}
	roles := os.WriteFile(filepath.Join(s.dir, "roles"), []byte("all="+User+"\nsenders="+Guest+"\n"+Relay+"="+Relay+"\n"), 0o600)
	if err := errors.Join(roles, s.SetPassword(Password)); err != nil {
		tb.Fatal(err)
	}
	s.Args = append([]string{
		"env", "ARTEMIS_PORT=" + strconv.Itoa(port), path, "serve", s.dir,
		"securityRoles.#.senders.send=true", `securityRoles."private.#".all.send=true`,
		"securityInvalidationInterval=100", // it caches a login for this many milliseconds
		`addressSettings."missing.#".autoCreateAddresses=false`, `addressSettings."missing.#".autoCreateQueues=false`,
	}, properties...)
	s.Ready = func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second) // leave time to ask again
		defer cancel()
		return s.Manage(ctx, nil, "broker", "getVersion")
	}
	s.Launch(tb)
	return s
}

// SetPassword sets the password of [Guest]. The server takes a moment to notice.
func (s *Server) SetPassword(password string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resets++
	path, later := filepath.Join(s.dir, "users"), time.Now().Add(time.Duration(s.resets)*time.Minute) // the server compares times
	return errors.Join(
		os.WriteFile(path+".new", []byte(User+"="+Password+"\n"+Relay+"="+Password+"\n"+Guest+"="+password+"\n"), 0o600),
		os.Chtimes(path+".new", later, later),
		os.Rename(path+".new", path))
}

// Dial logs in.
func (s *Server) Dial(ctx context.Context, user, password string) (*amqp.Conn, error) {
	return amqp.Dial(ctx, "amqp://"+s.Address, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain(user, password), IdleTimeout: await.Patience})
}

// An admin is the test's own connection, with links to the address for management.
type admin struct {
	conn     *amqp.Conn
	requests *amqp.Sender
	answers  *amqp.Receiver
}

// with calls f with the test's own connection, and drops that after an error.
func (s *Server) with(ctx context.Context, f func(context.Context, *admin) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() {
		if err != nil && s.admin != nil {
			_ = s.admin.conn.Close()
			s.admin = nil
		}
	}()
	if s.admin == nil || s.admin.conn.Err() != nil {
		conn, err := s.Dial(ctx, User, Password)
		if err != nil {
			return err
		}
		s.admin = &admin{conn: conn}
		session, err := conn.NewSession(ctx, nil)
		if err != nil {
			return err
		}
		s.admin.requests, err = session.NewSender(ctx, "activemq.management", nil)
		if err != nil {
			return err
		}
		options := &amqp.ReceiverOptions{DynamicAddress: true, RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr()}
		s.admin.answers, err = session.NewReceiver(ctx, "", options)
		if err != nil {
			return err
		}
	}
	return f(ctx, s.admin)
}

// Manage calls an operation of a resource, such as "broker" or "queue.NAME". It stores the result in result, unless that is nil.
func (s *Server) Manage(ctx context.Context, result any, resource, operation string, args ...any) error {
	return s.with(ctx, func(ctx context.Context, a *admin) error {
		err := a.requests.Send(ctx, &amqp.Message{
			Properties:            &amqp.MessageProperties{ReplyTo: new(a.answers.Address())},
			ApplicationProperties: map[string]any{"_AMQ_ResourceName": resource, "_AMQ_OperationName": operation},
			Value:                 text(append([]any{}, args...)),
		}, nil)
		if err != nil {
			return err
		}
		answer, err := a.answers.Receive(ctx, nil)
		if err != nil {
			return err
		}
		body, _ := answer.Value.(string)
		if answer.ApplicationProperties["_AMQ_OperationSucceeded"] != true {
			return fmt.Errorf("%s of %s: %s", operation, resource, body)
		}
		if result == nil {
			return nil
		}
		return json.Unmarshal([]byte(body), &[]any{result})
	})
}

func text(v any) string {
	b, _ := json.Marshal(v) //nolint:errchkjson // tests pass plain values
	return string(b)
}

// CreateQueue creates a durable queue and its address. The routing is ANYCAST or MULTICAST.
func (s *Server) CreateQueue(ctx context.Context, address, queue, routing string) error {
	return s.Manage(ctx, nil, "broker", "createQueue",
		text(map[string]any{"name": queue, "address": address, "routing-type": routing, "durable": true, "auto-create-address": true}))
}

// Configure replaces the settings of an address.
func (s *Server) Configure(ctx context.Context, address string, settings map[string]any) error {
	return s.Manage(ctx, nil, "broker", "addAddressSettings", address, text(settings))
}

// Browse returns a queue's messages, and leaves them there.
func (s *Server) Browse(ctx context.Context, queue string) (all []*amqp.Message, err error) {
	var n int
	var address string
	if err := errors.Join(s.Manage(ctx, &n, "queue."+queue, "countMessages"), s.Manage(ctx, &address, "queue."+queue, "getAddress")); err != nil || n == 0 {
		return nil, err
	}
	err = s.with(ctx, func(ctx context.Context, a *admin) error {
		session, err := a.conn.NewSession(ctx, nil)
		if err != nil {
			return err
		}
		defer session.Close(ctx) //nolint:errcheck // the next use shows a failure
		browser, err := session.NewReceiver(ctx, address+"::"+queue, &amqp.ReceiverOptions{
			Credit: int32(n), SourceDistributionMode: amqp.SourceDistributionModeCopy, //nolint:gosec // queues of tests are short
			RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr(),
		})
		for err == nil && len(all) < n {
			var m *amqp.Message
			m, err = browser.Receive(ctx, nil)
			if err == nil {
				all = append(all, m)
			}
		}
		return err
	})
	return all, err
}
