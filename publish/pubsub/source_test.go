package pubsub

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
)

// A sink takes the time storing for each batch. It records what a source reports.
type sink struct {
	sinktest.Memory
	storing time.Duration
	warning error
	log     strings.Builder
}

func (*sink) Consumer() string { return "billing" }
func (*sink) Waiting(int64)    {}
func (s *sink) Warn(err error) { s.warning = err }

func (s *sink) Store(context.Context, []receive.Delivery) error {
	time.Sleep(s.storing)
	return nil
}

var errStillRuns = errors.New("still runs")

// run lets a source receive for 70 seconds of virtual time.
func (s *sink) run(t *testing.T, f *fake) (err error) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		var source *Source
		source, err = NewSource(f.client(), endpoint, "shop", SourceConfig{Logger: slog.New(slog.NewTextHandler(&s.log, nil))})
		must(t, err)
		ctx, cancel := context.WithTimeoutCause(t.Context(), 70*time.Second, errStillRuns)
		defer cancel()
		err = source.Receive(ctx, s)
		time.Sleep(time.Minute) // for the requests that were given up
	})
	return err
}

// idle lets pulls wait, as Pub/Sub does.
func idle(rule func(request) answer) *fake {
	return &fake{rule: func(r request) answer {
		a := rule(r)
		if r.verb == "pull" && a.code == 0 {
			time.Sleep(20 * time.Second)
		}
		return a
	}}
}

func TestSettings(t *testing.T) {
	ordered := func(more string) answer { return answer{200, `{"enableMessageOrdering":true,` + more + `}`} }
	for _, c := range []struct {
		verb string
		answer
		joined, lost bool
		err, logged  string
	}{
		{verb: "get", answer: ordered(`"expirationPolicy":{}`), err: "still runs"},
		{verb: "get", answer: answer{200, "{}"}, err: "unordered=true"},
		{verb: "get", answer: ordered(`"filter":"a"`), err: "still runs", logged: "has a filter"},
		{verb: "get", answer: ordered(`"deadLetterPolicy":{"deadLetterTopic":"a"}`), err: "still runs", logged: "dead-letter topic"},
		{verb: "get", answer: ordered(`"expirationPolicy":{"ttl":"2678400s"}`), err: "still runs", logged: "--expiration-period=never"},
		{verb: "get", answer: ordered(`"topic":"_deleted-topic_"`), err: "was deleted", lost: true},
		{verb: "get", answer: ordered(`"detached":true`), err: "was detached", lost: true},
		{verb: "get", answer: refuse(403, "PERMISSION_DENIED"), err: "still runs", logged: "pubsub.subscriptions.get"},
		{verb: "get", answer: refuse(404, "NOT_FOUND"), err: "does not have it"},
		{verb: "get", answer: refuse(404, "NOT_FOUND"), joined: true, err: "has vanished", lost: true},
		{verb: "pull", answer: refuse(403, "PERMISSION_DENIED"), err: "roles/pubsub.subscriber"},
		{verb: "pull", answer: refuse(404, "NOT_FOUND"), joined: true, err: "does not have it"},
		{verb: "pull", answer: refuse(504, "DEADLINE_EXCEEDED"), err: "still runs"},
		{verb: "pull", answer: refuse(503, "UNAVAILABLE"), err: "pull: UNAVAILABLE"},
	} {
		s, f := &sink{Memory: sinktest.Memory{Known: receive.Past{Joined: c.joined}}}, idle(on(c.verb, c.answer))
		if err := errors.Join(s.run(t, f), s.warning); !says(err, c.err) || c.lost != (len(s.Losses()) > 0) {
			t.Errorf("%s %v: got %v and %d losses, want %q", c.verb, c.answer, err, len(s.Losses()), c.err)
		}
		if c.lost && !s.Losses()[0].Lasting {
			t.Errorf("%s %v: got %+v, want a lasting loss", c.verb, c.answer, s.Losses()[0])
		}
		if log := s.log.String(); !strings.Contains(log, c.logged) || strings.Count(log, "\n") != min(len(c.logged), 1) {
			t.Errorf("%s %v: the log is %q, want %q once", c.verb, c.answer, log, c.logged)
		}
		if n := len(f.requests("get")); n > 3 {
			t.Errorf("%s %v: the source read the settings %d times", c.verb, c.answer, n)
		}
	}
}

// A real receiver stops for a while, and its reports carry its past to the next run.
func TestOutlastedRetentionIsALoss(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		topic           string
		behind, stopped time.Duration
		losses          int
	}{
		"AtOnce":          {},
		"Within":          {stopped: 13 * day},
		"Beyond":          {stopped: 15 * day, losses: 1},
		"BehindAndBeyond": {behind: 10 * day, stopped: 5 * day, losses: 1},
		"TopicKeepsMore":  {topic: "2678400s", stopped: 15 * day},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := &fake{rule: func(r request) answer {
					if r.verb == "get" {
						return answer{200, `{"enableMessageOrdering":true,"messageRetentionDuration":"1209600s","topicMessageRetentionDuration":"` + c.topic + `"}`}
					}
					if r.verb == "pull" {
						time.Sleep(20 * time.Second)
					}
					if r.verb != "pull" || c.behind == 0 {
						return answer{}
					}
					sent := time.Now().Add(-c.behind).Format(time.RFC3339)
					return answer{200, `{"receivedMessages":[{"ackId":"a","message":{"messageId":"1","publishTime":"` + sent + `"}}]}`}
				}}
				o := outboxtest.New(t, outbox.Config{})
				run := func() int {
					quiet := slog.New(slog.DiscardHandler)
					source, err := NewSource(f.client(), endpoint, "shop", SourceConfig{Logger: quiet})
					must(t, err)
					r, err := receive.New(o, receive.Config{Name: "billing", Logger: quiet})
					must(t, err)
					ctx, cancel := context.WithTimeout(t.Context(), 70*time.Second)
					defer cancel()
					must(t, errors.Join(r.Run(ctx, source), r.Close()))
					time.Sleep(time.Minute) // for the requests that were given up
					return r.State().Losses
				}
				if n := run(); n != 0 {
					t.Errorf("a new consumer has %d losses", n)
				}
				time.Sleep(c.stopped)
				if n := run(); n != c.losses {
					t.Errorf("got %d losses, want %d", n, c.losses)
				}
			})
		})
	}
}

func TestVanishesWhileBlind(t *testing.T) {
	var pulls atomic.Int64
	s := new(sink)
	err := s.run(t, idle(func(r request) answer {
		switch {
		case r.verb == "get":
			return refuse(403, "PERMISSION_DENIED")
		case pulls.Add(1) > readers:
			return refuse(404, "NOT_FOUND")
		}
		return answer{}
	}))
	if !says(err, "has vanished") || len(s.Losses()) == 0 {
		t.Errorf("got %v and %d losses, want a loss", err, len(s.Losses()))
	}
}

// The source must extend the shortest deadline in time, even if it cannot read the settings, and if one extension fails.
func TestDeadlineIsExtended(t *testing.T) {
	for settings, seconds := range map[answer]int{
		{200, `{"enableMessageOrdering":true,"ackDeadlineSeconds":10}`}:  10,
		{200, `{"enableMessageOrdering":true,"ackDeadlineSeconds":600}`}: 600,
		refuse(403, "PERMISSION_DENIED"):                                 blindExtension,
	} {
		var pulls, extensions atomic.Int64
		var deadline atomic.Pointer[time.Time]
		f := idle(func(r request) answer {
			switch {
			case r.verb == "get":
				return settings
			case r.verb == "pull" && pulls.Add(1) == 1:
				deadline.Store(new(time.Now().Add(10 * time.Second)))
				return answer{200, `{"receivedMessages":[{"ackId":"a"}]}`}
			case r.verb == "pull":
			case !time.Now().Before(*deadline.Load()):
				t.Errorf("%v: %s came after the deadline", settings, r.verb)
			case r.verb == "acknowledge":
				return refuse(400, "INVALID_ARGUMENT") // as for an expired handle
			case extensions.Add(1) == 1:
				return refuse(503, "UNAVAILABLE")
			case r.AckDeadlineSeconds != seconds:
				t.Errorf("%v: extended by %d seconds, want %d", settings, r.AckDeadlineSeconds, seconds)
			default:
				deadline.Store(new(time.Now().Add(time.Duration(seconds) * time.Second)))
			}
			return answer{}
		})
		err := (&sink{storing: time.Minute}).run(t, f)
		if acks := f.requests("acknowledge"); !errors.Is(err, errStillRuns) || len(acks) != 1 || acks[0].AckIDs[0] != "a" {
			t.Errorf("%v: got %v and the acknowledgements %v, want no failure and one", settings, err, acks)
		}
	}
}

func TestFailingSettingsStopNothing(t *testing.T) {
	for _, takes := range []time.Duration{0, 20 * time.Second} {
		s := &sink{storing: 2 * time.Second}
		f := &fake{rule: func(r request) answer {
			if r.verb == "get" {
				time.Sleep(takes)
				return refuse(503, "UNAVAILABLE")
			}
			return answer{200, `{"receivedMessages":[{"ackId":"a"}]}`}
		}}
		err := s.run(t, f)
		if n := len(f.requests("acknowledge")); !errors.Is(err, errStillRuns) || n < 100 || strings.Count(s.log.String(), "cannot see") != 1 {
			t.Errorf("got %v after %d batches, and the log %q; want no failure and one warning", err, n, &s.log)
		}
	}
}

func TestRefusalOutlastsFailingSettings(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := new(fake)
		source, err := NewSource(f.client(), endpoint, "shop", SourceConfig{})
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, a := range []answer{{200, "{}"}, refuse(503, "UNAVAILABLE")} {
			f.obey(on("get", a))
			if err := source.Receive(ctx, new(sink)); !says(err, "does not keep order") {
				t.Errorf("%v: got %v, want the refusal", a, err)
			}
		}
	})
}

func TestPassingErrorIsRepeated(t *testing.T) {
	for _, verb := range []string{"pull", "modifyAckDeadline", "acknowledge"} {
		for failures, want := range map[int64]string{3: "still runs", 1000: verb + ": UNAVAILABLE"} {
			var tries, pulls, acks atomic.Int64
			err := (&sink{storing: 20 * time.Second}).run(t, idle(func(r request) answer {
				switch {
				case r.verb == verb && tries.Add(1) <= failures:
					return refuse(503, "UNAVAILABLE")
				case r.verb == "pull" && pulls.Add(1) == 1:
					return answer{200, `{"receivedMessages":[{"ackId":"a"}]}`}
				case r.verb == "acknowledge":
					acks.Add(1)
				}
				return answer{}
			}))
			if !says(err, want) || tries.Load() > 100 || failures == 3 && acks.Load() != 1 {
				t.Errorf("%s fails %d times: got %v after %d tries and %d acknowledgements, want %q", verb, failures, err, tries.Load(), acks.Load(), want)
			}
		}
	}
}
