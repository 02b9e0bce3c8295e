package receive_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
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

func TestReplacedMessageStaysDiscarded(t *testing.T) {
	for name, body := range map[string][]byte{"a payload": []byte("1"), "an empty one": {}, "none": nil} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			f := start(t, receive.Config{})
			f.store(receive.Delivery{ID: "1", Topic: "t", Body: body})
			f.wantSteps(0)
			old := f.dead()[0].ID
			f = f.requeue(receive.Config{IDHeader: "id"}) // it is undecodable again
			f.wantSteps(0)
			f = f.requeue(receive.Config{Plain: true})
			got := f.drain()
			trail, err := statusreport.Follow(ctx, f.o, old)
			f.must(err)
			if len(got) != 1 || len(trail) != 3 || trail[2].ID != got[0].ID || trail[2].State != outbox.Published || got[0].Headers["outbox-replaced-by"] != "" {
				t.Fatalf("the old id leads to %+v, want two replacements that end with %+v", trail, got)
			}
			for _, filter := range []outbox.Filter{{IDs: []uuid.UUID{old, trail[1].ID}}, {States: []string{outbox.Discarded}}} {
				undo, err := f.o.SelectUndo(ctx, filter, outbox.UndoOptions{Reorder: true})
				f.must(err)
				f.must(undo.Close())
				replayed, err := f.o.Replay(ctx, filter, 0)
				f.must(err)
				copied, err := f.o.ReplayWith(ctx, filter, outbox.ReplayOptions{NewIDs: true})
				f.must(err)
				if undo.Len()+replayed+copied > 0 {
					t.Errorf("%v: an undo takes %d, a replay %d and one with new ids %d, want none", filter, undo.Len(), replayed, copied)
				}
			}
		})
	}
}

// A stored message may have been replaced without the mark.
func TestUndoDecodesAgain(t *testing.T) {
	f := start(t, receive.Config{})
	f.store(receive.Delivery{ID: "1", Topic: "t", Body: []byte("1")})
	f.wantSteps(0)
	f = f.requeue(receive.Config{Plain: true})
	f.wantSteps(1)
	f.exec(`UPDATE outbox_done SET headers = json_remove(headers, '$."outbox-replaced-by"')`)
	f.stop()
	if n, err := f.o.Replay(t.Context(), outbox.Filter{States: []string{outbox.Discarded}}, 0); n != 1 {
		t.Fatalf("replayed %d messages, %v, want 1", n, err)
	}
	uitest.Drain(t, f.o, uitest.Refuse("it must not be published"))
	if dead := f.dead(); len(dead) > 0 {
		t.Fatalf("got the dead letters %+v, want none", dead)
	}
	f.requeue(receive.Config{Plain: true}).wantSteps(0)
}

func TestSenderCannotMarkAMessageAsReplaced(t *testing.T) {
	f := start(t, receive.Config{})
	f.store(receive.Delivery{ID: "1", Topic: "t", Headers: pairs("outbox-replaced-by", uuid.NewString())})
	f.wantSteps(0)
	_, err := f.o.Discard(t.Context(), outbox.Filter{All: true}, 0)
	f.must(err)
	if _, n, err := f.o.FindDiscarded(t.Context(), outbox.Filter{}, 0); n != 1 {
		t.Errorf("%d discarded messages can return, %v, want 1", n, err)
	}
}

func TestOversizedMessageIsDiscardedWhole(t *testing.T) {
	const parts = 3
	for _, key := range []string{"", "k"} {
		ctx := t.Context()
		f := start(t, receive.Config{Plain: true, MaxPayload: 1024})
		for i := range parts + 1 {
			f.store(receive.Delivery{ID: fmt.Sprint(i), Topic: fmt.Sprint(i), Key: strings.Repeat(key, i+1), Body: make([]byte, 2500)})
		}
		f.wantSteps(0)
		requeue, err := f.o.SelectRequeue(ctx, outbox.Filter{All: true}, 0)
		f.must(err)
		f.must(requeue.Close())
		if notes := fmt.Sprint(requeue.Notes()); requeue.Len() > 0 || !strings.Contains(notes, "catch-up") {
			t.Errorf("a requeue takes %d messages with the notes %s, want none, and advice", requeue.Len(), notes)
		}
		for i := range parts + 1 {
			filter := outbox.Filter{Topic: fmt.Sprint(i)}
			list, err := f.o.Parked(ctx, filter, 0, 9)
			f.must(err)
			if i < parts { // the last message is selected by its topic
				filter = outbox.Filter{IDs: []uuid.UUID{list[i].ID}, States: []string{list[i].State}}
			}
			if n, err := f.o.Discard(ctx, filter, 1); n != parts || len(list) != parts {
				t.Errorf("key %q: discard %v took %d of %d parts, %v, want %d", key, filter, n, len(list), err, parts)
			}
		}
	}
}

// editSpy shows each call of Edit to a function.
type editSpy struct {
	dialect.Dialect
	before func([]dialect.Edit)
}

type editSpyStore struct {
	dialect.Store
	before func([]dialect.Edit)
}

func (d editSpy) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := d.Dialect.Bind(tables)
	return editSpyStore{s, d.before}, err
}

func (s editSpyStore) Unwrap() dialect.Store { return s.Store }

func (s editSpyStore) Edit(ctx context.Context, db dialect.DB, edits ...dialect.Edit) error {
	s.before(edits)
	return s.Store.Edit(ctx, db, edits...)
}

func TestReplacedMessagesAreMarkedInBatches(t *testing.T) {
	const n = 200
	plain := outboxtest.New(t, outbox.Config{})
	var calls atomic.Int64
	o, err := outbox.New(plain.DB(), editSpy{plain.Dialect(), func(edits []dialect.Edit) {
		if calls.Add(1) == 1 { // another instance is faster with one message
			_, err := plain.DB().ExecContext(t.Context(), `UPDATE outbox_parked SET headers = ? WHERE pos = ?`, edits[0].Headers, edits[0].Old.Pos)
			if err != nil {
				t.Error(err)
			}
		}
	}}, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	f := startOn(t, o, receive.Config{})
	var all []receive.Delivery
	for i := range n {
		all = append(all, receive.Delivery{ID: fmt.Sprint(i), Topic: "t", Body: []byte("1")})
	}
	f.store(all...)
	f.wantSteps(0)
	f.requeue(receive.Config{Plain: true})
	var marked int
	f.must(o.DB().QueryRowContext(t.Context(), `SELECT count(*) FROM outbox_done WHERE instr(headers, 'outbox-replaced-by')`).Scan(&marked))
	if most := int64(o.Tables().Lanes + 1); marked != n || calls.Load() > most {
		t.Errorf("%d messages were marked in %d calls, want %d in at most %d", marked, calls.Load(), n, most)
	}
}
