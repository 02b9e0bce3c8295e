// Package cmdtest runs the outbox command in tests, as a user's shell would.
package cmdtest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// A Shell runs commands with one environment.
type Shell struct {
	T   *testing.T
	Env map[string]string

	refused bool // Refuse has made a webhook the destination
}

// With returns a shell with the given environment.
func With(t *testing.T, env map[string]string) *Shell { return &Shell{T: t, Env: env} }

// New returns a shell whose environment names only a database file, which does not exist yet.
func New(t *testing.T) *Shell {
	t.Helper()
	return With(t, map[string]string{"OUTBOX_DSN": "sqlite:" + filepath.Join(t.TempDir(), "o.db")})
}

// Migrated is like [New] but creates the tables.
func Migrated(t *testing.T) *Shell {
	t.Helper()
	return MigratedAs(t, "")
}

// files holds the bytes of a new database by its prefix. A copy costs much less than a migration.
var files sync.Map

// MigratedAs is like [Migrated], and sets OUTBOX_PREFIX unless prefix is empty.
func MigratedAs(t *testing.T, prefix string) *Shell {
	t.Helper()
	s := New(t)
	if prefix != "" {
		s.Env["OUTBOX_PREFIX"] = prefix
	}
	path := strings.TrimPrefix(s.Env["OUTBOX_DSN"], "sqlite:")
	if file, ok := files.Load(prefix); ok {
		WriteFile(t, path, file.(string))
		return s
	}
	s.OK("", "migrate")
	files.Store(prefix, ReadFile(t, path))
	return s
}

// Getenv reads the shell's environment.
func (s *Shell) Getenv(name string) string { return s.Env[name] }

// Run runs a command to its end.
func (s *Shell) Run(stdin io.Reader, args ...string) Result {
	return s.RunUntil(s.T.Context(), stdin, args...)
}

// RunUntil is like Run, but interrupts the command when ctx ends.
func (s *Shell) RunUntil(ctx context.Context, stdin io.Reader, args ...string) Result {
	return s.launch(ctx, stdin, nil, args, InProcess != nil).Wait()
}

// RunUntilSaid runs a command until it prints text on standard error.
func (s *Shell) RunUntilSaid(text string, args ...string) Result {
	s.T.Helper()
	p := s.Go(args...)
	p.Logs(text)
	return p.Stop()
}

// OK runs a command that must succeed, and returns its standard output.
func (s *Shell) OK(stdin string, args ...string) string {
	s.T.Helper()
	r := s.Run(strings.NewReader(stdin), args...)
	if r.Code != 0 {
		s.T.Fatalf("outbox %s: %v", strings.Join(args, " "), r)
	}
	return r.Out
}

// Fails runs a command that must end with code and print all of want on standard error. It
// returns standard error.
func (s *Shell) Fails(code int, stdin string, args []string, want ...string) string {
	s.T.Helper()
	r := s.Run(strings.NewReader(stdin), args...)
	s.expect(strings.Join(args, " "), r, r.Err, code, want)
	return r.Err
}

// Says runs a command that must end with code and print all of want on either stream. Runs of
// white space count as one space.
func (s *Shell) Says(code int, line string, want ...string) string {
	s.T.Helper()
	r := s.Run(nil, strings.Fields(line)...)
	text := strings.Join(strings.Fields(r.Out+r.Err), " ")
	s.expect(line, r, text, code, want)
	return text
}

func (s *Shell) expect(line string, r Result, text string, code int, want []string) {
	s.T.Helper()
	if r.Code != code || slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(text, w) }) {
		s.T.Fatalf("outbox %s: want exit code %d and %q, got %v", line, code, want, r)
	}
}

// JSON runs a command with --json and decodes its output into v.
func (s *Shell) JSON(v any, args ...string) {
	s.T.Helper()
	if err := json.Unmarshal([]byte(s.OK("", append(args, "--json")...)), v); err != nil {
		s.T.Fatalf("outbox %s: %v", strings.Join(args, " "), err)
	}
}

// Status returns a number from the status report.
func (s *Shell) Status(name string) int {
	s.T.Helper()
	var report map[string]any
	s.JSON(&report, "status")
	n, ok := report[name].(float64)
	if !ok {
		s.T.Fatalf("status has no %s: %v", name, report)
	}
	return int(n)
}

// EnqueueKeys enqueues n messages for each key.
func (s *Shell) EnqueueKeys(topic string, n int, keys ...string) {
	s.T.Helper()
	var in strings.Builder
	for i := range n {
		for _, key := range keys {
			quoted, _ := json.Marshal(key) // a string always encodes
			fmt.Fprintf(&in, `{"topic":%q,"key":%s,"type":"order.changed","revision":%d,"data":{"card":"hunter2"}}`+"\n", topic, quoted, i+1)
		}
	}
	s.OK(in.String(), "enqueue")
}

// Deliver runs a relay until the outbox is empty, and returns what it published.
func (s *Shell) Deliver(args ...string) []Event {
	s.T.Helper()
	if s.refused {
		args = append([]string{"--take-over", "webhook"}, args...)
	}
	return Events(s.T, s.OK("", append([]string{"relay", "--publish", "stdout:", "--until-empty"}, args...)...))
}

// Refuse runs a relay to an endpoint that refuses everything, so each key's first message is dead.
func (s *Shell) Refuse(args ...string) Result {
	s.T.Helper()
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnprocessableEntity)
	}))
	defer endpoint.Close()
	s.refused = true
	r := s.Run(nil, append([]string{"relay", "--publish", endpoint.URL + "/?token=hunter2#allow=127.0.0.1", "--until-empty"}, args...)...)
	if r.Code != 0 {
		s.T.Fatalf("relay: %v", r)
	}
	return r
}

// An Event is a line that a relay published.
type Event struct {
	ID, Type, Subject, Topic, Sequence, Revision, Headers string
	DataContentType, Tenant                               string
	Data                                                  json.RawMessage
	DataBase64                                            *string `json:"data_base64"`
	EmptyKey                                              bool
	Replay, Attempt                                       int
}

// Events decodes the output of the file publisher.
func Events(t *testing.T, text string) (all []Event) {
	t.Helper()
	for line := range strings.Lines(text) {
		var e Event
		if err := json.Unmarshal([]byte(line), &e); err != nil || !strings.HasSuffix(line, "\n") {
			t.Fatalf("line %d is not a whole event: %v in %q", len(all)+1, err, line)
		}
		all = append(all, e)
	}
	return all
}
