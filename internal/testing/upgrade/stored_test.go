//go:build unix

package upgrade

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/releases"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

// TestStoredData lets each release's own programs store every kind of data that they know. The current code
// migrates the tables, and must find all of it.
func TestStoredData(t *testing.T) {
	level.Gate(t, "builds released programs")
	for _, release := range releases.All() {
		t.Run(release.Version, func(t *testing.T) {
			if !release.AtLeast(releases.Last().Version) {
				level.Long(t, "builds an older release")
			}
			source := release.Checkout(t)
			command := releases.Build(t, source, "./cmd/outbox")
			t.Run("messages", func(t *testing.T) { testMessages(t, release, source, command) })
			if release.Schema <= 4 {
				t.Run("MySQL dump", func(t *testing.T) { testGeneratedColumns(t, command) })
			}
			if release.AtLeast("0.2.0") {
				t.Run("move", func(t *testing.T) { testMove(t, release, command) })
			}
			if release.AtLeast("0.5.0") {
				t.Run("marks", func(t *testing.T) { testMarks(t, release, source, command) })
			}
			if release.AtLeast("0.6.0") {
				t.Run("expiries", func(t *testing.T) { testExpiries(t, command) })
			}
			if release.AtLeast("0.7.0") {
				t.Run("tenants", func(t *testing.T) { testTenants(t, command) })
			}
			if release.AtLeast("0.9.0") {
				t.Run("subscribers", func(t *testing.T) { testSubscribers(t, command) })
			}
		})
	}
}

// buildService builds a file of testdata/services against a release's source.
func buildService(t *testing.T, source, file string) string {
	t.Helper()
	dir, err := filepath.Abs("testdata/services")
	must(t, err)
	return releases.Build(t, source, filepath.Join(dir, file), filepath.Join(dir, "open.go"))
}

// testMessages covers messages in every state, revisions, the inbox, the audit log and controls.
func testMessages(t *testing.T, release releases.Release, source, command string) {
	recorder := buildService(t, source, "inbox.go")
	onEach(t, func(t *testing.T, e engine, server string) {
		s := e.site(t, server)
		released := program{command, s.dsn}
		released.run(t, "", "migrate", "--lanes", fmt.Sprint(e.lanes()))
		frozen, _ := e.database(t, server)
		e.apply(t, frozen, e.frozen(t, release.Schema))
		e.hasSchema(t, s.DB(), e.cataloged(t, frozen))

		controls := release.AtLeast("0.4.0")
		all := s.store(released, controls)
		program{recorder, s.dsn}.run(t, "", awkward)

		s.must(s.Migrate(t.Context()))
		s.ok(s.Check(t.Context()))
		e.hasSchema(t, s.DB(), e.newSchema(t, server))
		for _, m := range all {
			s.holds(m.Message, m.state)
		}
		s.hasInbox()
		s.hasAudit()
		if controls {
			s.hasControls()
		}
		s.delivers(all)
	})
}

// A stored is a message and the state in which the release leaves it.
type stored struct {
	outbox.Message
	state string
}

// store lets the release leave a message in each state. With controls, it also sets a pause, a rate limit and a TTL.
func (s *site) store(released program, controls bool) (all []stored) {
	s.t.Helper()
	enqueue := func(key string, states ...string) {
		var messages []outbox.Message
		for n, state := range states {
			m := message(key, n)
			m.ID, m.Revision = uuid.New(), int64(n+1)
			if state == outbox.Scheduled {
				m.Key, m.Revision, m.Delay = "", 0, 24*time.Hour
			}
			messages, all = append(messages, m), append(all, stored{m, state})
		}
		released.run(s.t, lines(s.t, messages...), "enqueue", "--revisions")
	}
	parked := map[string]int{"scheduled": 1, "dead": 2, "held": 2, "retry": 1}
	if controls {
		released.run(s.t, "", "pause", "--topic", "paused", "--reason", awkward)
		released.run(s.t, "", "pace", "--topic", "paced", "--rate", "5/s")
		released.run(s.t, "", "expire", "--topic", "fleeting", "--after", "1h")
		enqueue("paused", outbox.Shelved, outbox.Held)
		parked["retry"]++ // a shelved message is stored as a retry
		parked["held"]++
	}
	enqueue("sent", outbox.Published)
	enqueue("later", outbox.Scheduled)
	enqueue("refused", outbox.Dead, outbox.Held, outbox.Held)
	enqueue("refused.dropped", outbox.Discarded)
	enqueue("flaky", outbox.Retry)

	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "refused") {
			w.WriteHeader(http.StatusBadRequest)
		} else if strings.Contains(string(body), "flaky") {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer endpoint.Close()
	const year = "8760h" // jitter takes any part of it
	stop := released.relay(s.t, endpoint.URL, "--lease", "1h", "--publish-timeout", "1h", "--retry-min", year, "--retry-max", year)
	s.awaitParked(parked)
	stop()
	released.run(s.t, "", "discard", "--topic", "refused.dropped", "--state", "dead", "--reason", awkward)
	enqueue("waiting", outbox.Ready, outbox.Ready, outbox.Ready)
	return all
}

// lines returns the messages as input for the command enqueue.
func lines(t *testing.T, messages ...outbox.Message) string {
	t.Helper()
	var text strings.Builder
	for _, m := range messages {
		line := struct {
			ID          uuid.UUID         `json:"id,omitzero"`
			Topic       string            `json:"topic"`
			Type        string            `json:"type"`
			Key         string            `json:"key,omitzero"`
			ContentType string            `json:"content_type,omitzero"`
			Headers     map[string]string `json:"headers,omitzero"`
			Payload     []byte            `json:"data_base64"`
			Delay       float64           `json:"available_in,omitzero"`
		}{m.ID, m.Topic, m.Type, m.Key, m.ContentType, m.Headers, m.Payload, m.Delay.Seconds()}
		if err := json.NewEncoder(&text).Encode(line); err != nil {
			t.Error(err)
		}
	}
	return text.String()
}

// awaitParked waits until no message is ready, and the parked ones have these states. It works on every schema.
func (s *site) awaitParked(want map[string]int) {
	s.t.Helper()
	states := engine{catalog: []string{"SELECT state FROM outbox_parked UNION ALL SELECT 'ready' FROM outbox"}}
	await.NoError(s.t, "parked messages", func(context.Context) error {
		got := make(map[string]int)
		for _, state := range states.cataloged(s.t, s.DB()) {
			got[state]++
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("the messages are %v, want %v", got, want)
		}
		return nil
	})
}

// holds checks a message's state, its last error, its due time and its content.
func (s *site) holds(m outbox.Message, state string) {
	s.t.Helper()
	got := s.standing(m.ID)
	reason := map[string]string{outbox.Dead: "400", outbox.Discarded: "400", outbox.Retry: "500"}[state]
	early := state == outbox.Scheduled && got.DueIn.V < 20*time.Hour || state == outbox.Retry && got.DueIn.V <= 0
	if got.State != state || got.Topic != m.Topic || got.Key.V != m.Key || got.Type != m.Type ||
		!strings.Contains(got.Reason, reason) || early {
		s.t.Errorf("a message of %s is %+v, want it %s with the reason %q", m.Topic, got, state, reason)
	}
	content, _, err := s.Content(s.t.Context(), m.ID, true)
	s.ok(err)
	var headers map[string]string
	s.ok(json.Unmarshal([]byte(content.Headers), &headers))
	if content.ContentType != m.ContentType || !maps.Equal(headers, m.Headers) || !slices.Equal(content.Payload, m.Payload) {
		s.t.Errorf("a message of %s holds %+v, want %+v", m.Topic, content, m)
	}
}

// hasInbox checks that the release's records make duplicates, and that the key's next revision follows.
func (s *site) hasInbox() {
	s.t.Helper()
	in, err := inbox.New(s.engine.dialect, inbox.Config{})
	s.ok(err)
	nothing := func(context.Context, *sql.Tx) error { return nil }
	if handled, err := in.Handle(s.t.Context(), s.DB(), "consumer", awkward, nothing); handled || err != nil {
		s.t.Errorf("Handle returned %t, %v, want a duplicate", handled, err)
	}
	for i, want := range []bool{false, true} {
		if handled, err := in.HandleNext(s.t.Context(), s.DB(), "consumer", awkward, int64(i+1), nothing); handled != want || err != nil {
			s.t.Errorf("HandleNext returned %t, %v for revision %d, want %t", handled, err, i+1, want)
		}
	}
}

// hasAudit checks that the release's last action is the discard.
func (s *site) hasAudit() {
	s.t.Helper()
	log, err := s.Audit(s.t.Context(), 0, 1)
	if err != nil || len(log) != 1 || log[0].Action != outbox.ActionDiscard || log[0].Why != awkward || log[0].Changed != 1 {
		s.t.Errorf("the audit log ends with %+v, %v, want the discard of 1 message with its reason", log, err)
	}
}

// hasControls checks the release's controls, and ends its pause.
func (s *site) hasControls() {
	s.t.Helper()
	controls, err := s.Controls(s.t.Context())
	s.ok(err)
	got := make(map[string]outbox.Control)
	for _, c := range controls {
		got[c.Topic] = c
	}
	if len(got) != 3 || !got["paused"].Paused || got["paused"].Why != awkward || got["paced"].Rate != 5 || got["fleeting"].MaxAge != time.Hour {
		s.t.Errorf("the controls are %+v, want the pause, the rate limit and the TTL", controls)
	}
	operator, err := s.As("operator", "")
	s.ok(err)
	s.must(operator.Resume(s.t.Context(), outbox.Scope{Topic: "paused"}))
}

// delivers checks that an operator can send every stored message, whole and in order, and that revisions continue.
func (s *site) delivers(all []stored) {
	s.t.Helper()
	ctx := s.t.Context()
	byTopic := make(map[string][]outbox.Message)
	for _, m := range all {
		byTopic[m.Topic] = append(byTopic[m.Topic], m.Message)
	}
	if err := s.enqueue(byTopic["later"]...); !errors.Is(err, outbox.ErrDuplicateID) {
		s.t.Errorf("enqueueing a scheduled message's id again returned %v, want ErrDuplicateID", err)
	}
	next := message("waiting", 3)
	next.ID = uuid.New()
	s.ok(s.enqueue(next))
	next.Revision = 4
	byTopic["waiting"] = append(byTopic["waiting"], next)

	s.must(s.Requeue(ctx, outbox.Filter{States: []string{outbox.Dead, outbox.Retry, outbox.Scheduled}}, 10))
	s.must(s.Replay(ctx, outbox.Filter{Topic: "sent"}, 10))
	s.must(s.Replay(ctx, outbox.Filter{Topic: "refused.dropped", States: []string{outbox.Discarded}}, 10))
	var broker outboxtest.Publisher
	s.relay(&broker, func(s outbox.Stats) bool { return s.Ready+s.Scheduled+s.Retry+s.Held+s.Shelved+s.Dead == 0 })
	for topic, want := range byTopic {
		sameMessages(s.t, slices.DeleteFunc(broker.Messages(), func(m relay.Message) bool { return m.Topic != topic }), want...)
	}
}

// sameMessages checks that exactly these messages were published, in this order.
func sameMessages(t *testing.T, published []relay.Message, want ...outbox.Message) {
	t.Helper()
	same := func(got relay.Message, want outbox.Message) bool {
		want.Delay = 0 // it has passed
		return reflect.DeepEqual(got.Message, want)
	}
	if !slices.EqualFunc(published, want, same) {
		t.Errorf("published\n%+v\nwant\n%+v", published, want)
	}
}
