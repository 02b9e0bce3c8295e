//go:build unix

package upgrade

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
)

// testExpiries lets a release store expired messages with their last error, and recover one of them.
// The current code must show the whole error, and replay the other message by it.
func testExpiries(t *testing.T, command string) {
	onEach(t, func(t *testing.T, e engine, server string) {
		db, dsn := e.database(t, server)
		released := program{command, dsn}
		released.run(t, "", "migrate")
		current, err := outbox.New(db, e.dialect, outbox.Config{})
		must(t, err)
		s := &site{current, t, e, dsn}

		expired, recovered := uuid.New(), uuid.New()
		for n, id := range []uuid.UUID{expired, recovered} {
			released.run(t, fmt.Sprintf(`{"id":%q,"topic":"t","type":"y","data":%d}`, id, n), "enqueue")
		}
		reason := s.failAndExpire(released, expired, recovered)
		released.run(t, "", "replay", "--id", recovered.String(), "--new-ids")

		s.must(s.Migrate(t.Context()))
		for id, wantRecovered := range map[uuid.UUID]bool{expired: false, recovered: true} {
			m := s.standing(id)
			if m.State != outbox.Expired || m.Reason != reason || m.Recovered != wantRecovered {
				t.Errorf("the message is %+v, want it expired with the reason %q, and Recovered %t", m, reason, wantRecovered)
			}
		}
		byError := outbox.Filter{States: []string{outbox.Expired}, Error: reason, ExactError: true}
		n, err := s.Replay(t.Context(), byError, 10)
		if err != nil || n != 1 {
			t.Errorf("Replay returned %d, %v, want the 1 message that is not recovered yet", n, err)
		}
		got := s.handle("billing-" + uuid.NewString())
		slices.Sort(got)
		if want := []string{"0, edited: false", "1, edited: false"}; !slices.Equal(got, want) {
			t.Errorf("the handler got %q, want %q", got, want)
		}
	})
}

// failAndExpire runs a released relay until the messages have failed and then expired. It returns their last error.
func (s *site) failAndExpire(released program, ids ...uuid.UUID) (reason string) {
	s.t.Helper()
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer endpoint.Close()
	stop := released.relay(s.t, endpoint.URL, "--publish-timeout", "1h")
	defer stop()
	for _, id := range ids {
		await.True(s.t, "a failure", func() bool {
			reason = s.standing(id).Reason
			return strings.Contains(reason, "503")
		})
	}
	released.run(s.t, "", "expire", "--topic", "t", "--after", "1s")
	await.True(s.t, "the expiries", func() bool {
		stats, err := s.Stats(s.t.Context())
		return err == nil && stats.Retry == 0
	})
	released.run(s.t, "", "expire", "--topic", "t", "--off")
	return reason
}

// standing returns a message's only row. It returns the zero value if Find sees none or several, as it can while the message moves.
func (s *site) standing(id uuid.UUID) outbox.Standing {
	s.t.Helper()
	found, err := s.Find(s.t.Context(), id)
	s.ok(err)
	if len(found) != 1 {
		return outbox.Standing{}
	}
	return found[0]
}
