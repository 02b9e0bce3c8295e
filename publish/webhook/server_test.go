package webhook_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// The test binary runs itself as a durable endpoint in a child process, so that it can be
// killed.

const (
	token     = "hunter2"
	secretOld = "whsec_b2xkZXIgc2VjcmV0IG9mIDI0IGJ5dGVzIQ=="
	secretNew = "whsec_bmV3ZXIgc2VjcmV0IG9mIDI0IGJ5dGVzIQ=="
	maxBody   = 1 << 20
	nowhere   = "nowhere"
)

func TestMain(m *testing.M) {
	_ = os.Setenv("NO_PROXY", "*") // the endpoints are local
	proctest.Serve("endpoint", func(args []string) error { return startEndpoint(args[0], args[1]) })
	os.Exit(m.Run())
}

// startEndpoint starts an HTTP server that stores the events it receives in folder.
func startEndpoint(address, folder string) error {
	// Remove the lines that a kill left unfinished. They were never accepted.
	names, err := filepath.Glob(filepath.Join(folder, "*"))
	if err != nil {
		return err
	}
	for _, name := range names {
		whole, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if err := os.Truncate(name, int64(bytes.LastIndexByte(whole, '\n')+1)); err != nil {
			return err
		}
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", address)
	if err != nil {
		return err
	}
	s := &http.Server{Handler: &store{folder: folder}, ReadHeaderTimeout: time.Minute, MaxHeaderValueCount: 10_000}
	go func() { _ = s.Serve(l) }()
	return nil
}

// store accepts signed events and appends them to one file per topic.
type store struct {
	folder string
	mu     sync.Mutex
}

// request is a received request, stored as one line of its topic's file.
type request struct {
	Header http.Header
	Body   []byte
}

func (s *store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 64<<20))
	switch {
	case err != nil:
		w.WriteHeader(http.StatusBadRequest)
	case r.URL.Query().Get("token") != token, webhook.Verify(r.Header, body, 0, secretOld) != nil:
		w.WriteHeader(http.StatusUnauthorized)
	case len(body) > maxBody:
		w.WriteHeader(http.StatusRequestEntityTooLarge)
	default:
		w.WriteHeader(s.accept(r.Header, body))
		_, _ = w.Write(body) // echo the body, which no error may show
	}
}

func (s *store) accept(header http.Header, body []byte) (status int) {
	m, err := webhook.Decode(header, body)
	if err != nil {
		return http.StatusUnprocessableEntity
	}
	if m.Topic == nowhere {
		return http.StatusGone
	}
	if text, err := os.ReadFile(fileOf(s.folder, "refuse "+m.Topic)); err == nil {
		_, _ = fmt.Sscan(string(text), &status)
		return status
	}
	line, err := json.Marshal(request{header, body})
	if err != nil {
		return http.StatusInternalServerError
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	f, err := os.OpenFile(fileOf(s.folder, m.Topic), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return http.StatusInternalServerError
	}
	_, written := f.Write(append(line, '\n'))
	if errors.Join(written, f.Sync(), f.Close()) != nil {
		return http.StatusInternalServerError
	}
	return http.StatusAccepted
}

func fileOf(folder, topic string) string {
	sum := sha256.Sum256([]byte(topic))
	return filepath.Join(folder, hex.EncodeToString(sum[:]))
}

// endpoint is the child process.
type endpoint struct {
	proctest.Process
	Address, Store string
}

func newEndpoint(t *testing.T) *endpoint {
	t.Helper()
	e := &endpoint{Address: unusedAddress(t), Store: t.TempDir()}
	e.Args = []string{os.Args[0], "endpoint", e.Address, e.Store}
	e.Launch(t)
	return e
}

// unusedAddress returns a local address where nothing listens, reserved for this process.
func unusedAddress(t *testing.T) string { return freeport.Address(freeport.For(t)) }

func newTopic(context.Context) (string, error) { return "topic/" + uuid.NewString(), nil }

// refusing returns a Target hook that creates a topic. The endpoint answers that topic's messages
// with status until end is called.
func (e *endpoint) refusing(status int) func(context.Context) (topic string, end func(context.Context) error, err error) {
	return func(context.Context) (string, func(context.Context) error, error) {
		topic := uuid.NewString()
		name := fileOf(e.Store, "refuse "+topic)
		return topic, func(context.Context) error { return os.Remove(name) }, os.WriteFile(name, fmt.Appendln(nil, status), 0o600)
	}
}

// expiring returns a publisher whose secret is replaced by one that the endpoint refuses.
func (e *endpoint) expiring(context.Context) (p relay.Publisher, expire, renew func(context.Context) error, err error) {
	var secret atomic.Value
	secret.Store(secretOld)
	set := func(s string) func(context.Context) error {
		return func(context.Context) error { secret.Store(s); return nil }
	}
	p, err = webhook.New("http://"+e.Address+"/?token="+token, webhook.Config{
		Allow: loopback,
		Credentials: func(context.Context) (webhook.Credentials, error) {
			return webhook.Credentials{Secrets: []string{secret.Load().(string)}}, nil
		},
	})
	return p, set(secretNew), set(secretOld), err
}

// consume reads the whole file of a topic.
func (e *endpoint) consume(_ context.Context, topic string) ([]publishtest.Received, error) {
	text, err := os.ReadFile(fileOf(e.Store, topic))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var all []publishtest.Received
	for line := range bytes.Lines(text) {
		if !bytes.HasSuffix(line, []byte("\n")) {
			break // the last line is still being written
		}
		var r request
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, err
		}
		if r.Body == nil {
			r.Body = []byte{}
		}
		m, err := webhook.Decode(r.Header, r.Body)
		if err != nil {
			return nil, err
		}
		all = append(all, publishtest.Received{Message: m.Message, Replay: m.Replay})
	}
	return all, nil
}
