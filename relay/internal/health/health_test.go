package health

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// script plays steps on a Health whose pauses last from 1s to 30s, without jitter.
//
//	ok T N, down T N, full T N, late T N, ask T N   a call with message N of topic T, and its answer
//	30s                                             time passes
//
// A message is parked once it has failed. A call is the probe if one is due.
type script struct {
	*Health
	now     time.Time
	parked  map[byte]bool
	blamed  int
	changes []string
}

func play(steps string) *script {
	s := &script{now: time.Unix(0, 0), parked: map[byte]bool{}}
	s.Health = New(Config{
		Least: time.Second, Most: 30 * time.Second, Dice: func(n time.Duration) time.Duration { return n / 2 },
		Report: func(c Change) { s.changes = append(s.changes, fmt.Sprint(c.Topic, ":", c.Wait)) },
	})
	for step := range strings.SplitSeq(steps, ", ") {
		if d, err := time.ParseDuration(step); err == nil {
			s.now = s.now.Add(d)
			continue
		}
		words := strings.Fields(step)
		s.call(words[0], s.Topic(words[1]), words[2][0])
	}
	return s
}

func (s *script) message(id byte) Message { return Message{ID: [16]byte{id}, Parked: s.parked[id]} }

func (s *script) call(answer string, t *Topic, id byte) {
	m := s.message(id)
	c := s.Begin(s.now, t, t.ProbeDue(s.now, m.Parked), m.Parked)
	defer func() { s.End(s.now, c) }()
	if answer == "ok" {
		s.Accepted(s.now, t, m)
		return
	}
	a := Answer{Err: errors.New(answer), Full: answer == "full", Timeout: answer == "late"}
	if answer == "ask" {
		a.Asked = time.Hour
	}
	if blame, _ := s.Failed(s.now, c, t, m, a); blame {
		s.blamed++
	}
	s.parked[id] = true
}

func TestPauses(t *testing.T) {
	for _, c := range []struct {
		steps, changes       string
		ready, parked, stall bool // the expected state of topic a
	}{
		{"ok a 1", "", false, false, false},
		{"down a 1, down a 2", ":1s", true, true, true},
		{"down a 1, 1s, down a 2, 2s, down a 3", ":1s :2s :4s", true, true, true},
		{"down a 1, 1s, ok a 2", ":1s :0s", false, false, false},
		{"down a 1, ok b 2, 1s, down a 1", ":1s :0s a:2s", true, true, false},
		{"full a 1", "a:1s", true, true, true},
		{"late a 1", "a:1s", true, true, true},
		{"down a 1, ok a 2, down a 1", ":1s :0s", false, false, false},
		{"down a 1, ok a 2, down a 1, down a 1", ":1s :0s :1s", false, true, false},
		{"ask b 1, 1s, ok a 2", ":1h0m0s", true, true, true},
	} {
		s := play(c.steps)
		_, stall := s.Stalls()
		ready, parked := s.Topic("a").Paused(s.now, false), s.Topic("a").Paused(s.now, true)
		if changes := strings.Join(s.changes, " "); changes != c.changes || ready != c.ready || parked != c.parked || stall != c.stall {
			t.Errorf("%s: changes %q, ready paused %v, parked paused %v, stall %v, want %+v", c.steps, changes, ready, parked, stall, c)
		}
	}
}

func TestBlame(t *testing.T) {
	for steps, want := range map[string]int{
		"down a 1, 1s":                       0, // an outage
		"down a 1, ok b 2":                   0, // an outage of one topic
		"down a 1, ok a 2":                   3,
		"late a 1, ok a 2":                   3,
		"full a 1, ok a 2":                   0,
		"down a 1, down a 3, ok a 2, ok a 3": 0, // an overload: the failed messages succeed later
	} {
		if got := play(steps + strings.Repeat(", "+steps, 5)).blamed; got != want {
			t.Errorf("after six repeats of %q, %d failures cost an attempt, want %d", steps, got, want)
		}
	}
}

func TestAdmit(t *testing.T) {
	for _, c := range []struct {
		steps string
		id    byte
		age   time.Duration
		full  bool
		want  Verdict
	}{
		{"down a 1", '9', 0, false, Wait},
		{"down a 1", '9', 30 * time.Second, false, Try},
		{"down a 1", '9', 0, true, Wait},
		{"down a 1, 1s", '9', 0, true, Try},
		{"down a 1, ok b 2", '9', 0, false, Try},
		{"late a 1, ok b 2", '9', 0, false, Park},
		{"ask a 1, 1m", '9', time.Minute, true, Wait},
		{"ask a 1, 2h", '9', time.Hour, false, Wait},
		{"down a 1, 9m", '1', time.Hour, true, Wait},
		{"down a 1, 10m", '1', time.Hour, false, Try},
		{"down a 1, 10m, down a 1, 29m", '1', time.Hour, false, Wait},
		{"down a 1, 10m, down a 1, 30m", '1', time.Hour, false, Try},
		{"down a 1, ok a 2, down a 3, 29s", '1', time.Hour, false, Wait},
		{"down a 1, ok a 2, down a 3, 30s", '1', time.Hour, false, Try},
	} {
		s := play(c.steps)
		m := s.message(c.id)
		m.Age = c.age
		if got := s.Admit(s.now, s.Topic("a"), m, c.full); got != c.want {
			t.Errorf("Admit = %d, want %d, in the case %+v", got, c.want, c)
		}
	}
}

func TestRefuses(t *testing.T) {
	s := play("1s")
	for i := range 32 {
		if s.Refuses() {
			t.Fatalf("Refuses is true after %d errors, want false before 32", i)
		}
		s.Refused(s.now, s.Topic("a"), Message{})
		s.Refused(s.now, s.Topic("a"), Message{Parked: true})
	}
	if !s.Refuses() {
		t.Error("Refuses is false after 32 errors in a row")
	}
	if s.call("ok", s.Topic("a"), 0); s.Refuses() {
		t.Error("Refuses is still true after a success")
	}
}

// A call that fails for several topics does not show which one is slow.
func TestMixedCallBlamesNoTopic(t *testing.T) {
	for _, topics := range []string{"a", "a b"} {
		s := play("1s")
		c := s.Begin(s.now, s.Topic("a"), false, false)
		for topic := range strings.FieldsSeq(topics) {
			s.Failed(s.now, c, s.Topic(topic), s.message(topic[0]), Answer{Err: errors.ErrUnsupported, Timeout: true})
		}
		if s.End(s.now, c); s.Topic("a").Slow() != (topics == "a") {
			t.Errorf("after a timeout with topics %s, Slow of a is %v, want true only if a was alone", topics, s.Topic("a").Slow())
		}
	}
}

func TestWideOutagePausesLonger(t *testing.T) {
	for topics, want := range map[int]time.Duration{1: 30 * time.Second, 2 * wideOutage: 90 * time.Second} {
		s := play("1s")
		for i := range topics {
			s.call("down", s.Topic(fmt.Sprint(i)), byte(i))
		}
		for range 10 {
			s.now = s.now.Add(time.Hour)
			s.call("down", s.Topic("0"), 0)
		}
		if got := s.Topic("0").Wait(s.now, true); got != want {
			t.Errorf("with %d paused topics, the pause is %v, want %v", topics, got, want)
		}
	}
}

func TestMemoryIsBounded(t *testing.T) {
	s := play("1s")
	for i := range mostFailures + 100 {
		topic := s.Topic(fmt.Sprint(i))
		c := s.Begin(s.now, topic, false, false)
		s.Failed(s.now, c, topic, Message{ID: [16]byte{byte(i), byte(i >> 8), byte(i >> 16)}}, Answer{Err: errors.ErrUnsupported})
		s.End(s.now, c)
		s.now, s.changes = s.now.Add(time.Millisecond), nil
	}
	if s.Admit(s.now, s.Topic("0"), Message{ID: [16]byte{15: 1}, Parked: true, Age: time.Hour}, false) != Wait {
		t.Error("a message beyond the limit of remembered failures is due again at once, want it to wait")
	}
	s.now = s.now.Add(24 * time.Hour)
	if len(s.failures) > mostFailures {
		t.Errorf("%d failures are remembered, want at most %d", len(s.failures), mostFailures)
	}
	for range 2 {
		s.now = s.now.Add(time.Minute)
		s.call("ok", s.Topic("a"), 1)
	}
	if len(s.topics) > mostTopics || len(s.failures) > 0 {
		t.Errorf("%d topics and %d failures are remembered a day later, want at most %d and 0", len(s.topics), len(s.failures), mostTopics)
	}
}
