package receive_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// requeue requeues the dead messages, lets a relay see them first, and returns a new instance that has decoded them again.
func (f *fixture) requeue(cfg receive.Config) *fixture {
	f.t.Helper()
	f.stop()
	_, err := f.o.Requeue(f.t.Context(), outbox.Filter{All: true}, 0)
	f.must(err)
	r, err := relay.New(f.o, new(outboxtest.Publisher), relay.Config{UntilEmpty: true, MaxAttempts: 1})
	f.must(err)
	f.must(r.Run(f.t.Context()))
	next := f.restart(cfg)
	await.True(f.t, "the requeued messages to be replaced", func() bool {
		s, err := f.o.Stats(f.t.Context())
		return err == nil && s.Retry == 0
	})
	return next
}

func TestRequeueDecodesAgain(t *testing.T) {
	const n = 50
	f := start(t, receive.Config{})
	var all []receive.Delivery
	for i := range n {
		all = append(all, receive.Delivery{ID: fmt.Sprint("\xff", i), Topic: "t", Key: "k", Headers: pairs("sum", "\xfe"), Body: fmt.Append(nil, i+1)})
	}
	f.store(all...)
	f.wantSteps(0)
	if lines := strings.Count(f.log.String(), "cannot decode messages"); lines != 1 || !strings.Contains(f.log.String(), "give --plain") {
		t.Errorf("got %d warnings, want one with the remedy:\n%s", lines, f.log.String())
	}

	// With settings that do not help, the messages are dead again, with the new reason.
	f = f.requeue(receive.Config{IDHeader: "id"})
	if f.wantSteps(0); len(f.dead()) != n || !strings.Contains(f.dead()[0].Reason, `lacks the header "id"`) {
		t.Fatalf("got %d dead messages, want %d that lack their id", len(f.dead()), n)
	}

	f = f.requeue(receive.Config{Plain: true})
	f.store(all...) // they have the ids that they would have had at first
	got := f.drain()
	for i, m := range got {
		if string(m.Payload) != fmt.Sprint(i+1) || m.Key != "k" || m.Headers["sum"] != "%FE" || m.Headers["outbox-reason"] != "" {
			t.Fatalf("message %d is %+v", i+1, m)
		}
	}
	if len(got) != n || len(f.dead()) != 0 {
		t.Errorf("got %d messages and %d dead ones, want %d and 0", len(got), len(f.dead()), n)
	}
}

func TestRequeueDecodesWhatAnOlderReleaseKept(t *testing.T) {
	f := start(t, receive.Config{})
	f.store(receive.Delivery{ID: "1", Topic: "t", Body: []byte("1")})
	f.exec(`UPDATE outbox SET headers = json_object('outbox-reason', 'it is not a CloudEvent: to accept plain messages, give --plain or set Plain')`)
	f.wantSteps(0)
	f.requeue(receive.Config{Plain: true}).wantSteps(1)
}

func TestRequeueWithoutAReceiverEndsDead(t *testing.T) {
	f := start(t, receive.Config{})
	f.store(receive.Delivery{ID: "1"})
	f.stop()
	f.wantSteps(0)
	_, err := f.o.Requeue(t.Context(), outbox.Filter{All: true}, 0)
	f.must(err)
	if f.wantSteps(0); len(f.dead()) != 1 { // Drain skips the wait
		t.Errorf("got the dead messages %+v, want one", f.dead())
	}
	f.requeue(receive.Config{Plain: true})
	if got := f.drain(); len(got) != 1 {
		t.Errorf("after another requeue, got %+v", got)
	}
}

func TestPlainMessageWithoutAnID(t *testing.T) {
	f, d := start(t, receive.Config{Plain: true}), receive.Delivery{Topic: "t", Body: []byte("same")}
	f.store(d, d)
	if f.wantSteps(0); !strings.Contains(f.log.String(), "--new-ids") {
		t.Errorf("the log lacks the remedy:\n%s", f.log.String())
	}
	f = f.requeue(receive.Config{NewIDs: true})
	if f.store(d, d); len(f.drain()) != 4 {
		t.Error("equal messages without an id count as duplicates")
	}
}

func TestRequeueKeepsTheIDBesideLargeHeaders(t *testing.T) {
	f, d := start(t, receive.Config{}), receive.Delivery{ID: "1", Topic: "t", Headers: pairs("large", strings.Repeat("x", 800_000))}
	f.store(d)
	f.wantSteps(0)
	f = f.requeue(receive.Config{Plain: true})
	f.store(d)
	if got := f.drain(); len(got) != 1 || len(got[0].Headers["large"]) != 800_000 {
		t.Errorf("got %d messages, want one with its header", len(got))
	}
}

func TestEditedMessageIsDecodedAgain(t *testing.T) {
	const event = `{"specversion":"1.0","id":"1","source":"/shop","type":"t","data":1}`
	f := start(t, receive.Config{})
	f.store(receive.Delivery{ID: "1", Topic: "t", Headers: pairs("a", "b"), Body: []byte(event[1:])})
	f.wantSteps(0)
	operator, err := f.o.As("ann", "a brace is missing")
	f.must(err)
	f.must(operator.RequeueEdited(t.Context(), outbox.Edit{ID: f.dead()[0].ID, Payload: []byte(event)}))
	got := f.requeue(receive.Config{}).drain()
	if len(got) != 1 || string(got[0].Payload) != "1" || got[0].Headers[outbox.HeaderEdited] != "1" {
		t.Errorf("got %+v, want the event with the mark of one edit", got)
	}
}
