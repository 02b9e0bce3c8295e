package window

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay/internal/class"
)

var flow = &class.Flow{Class: new(class.Class)}

// filled returns a window with one message per letter, which is its key. A dash has no key.
func filled(keys string) *Window {
	w, items := new(Window), make([]Item, len(keys))
	for i, key := range []byte(keys) {
		items[i].Flow = flow
		items[i].Row = dialect.Row{Seq: int64(i), Message: dialect.Message{KeyHash: sql.Null[int64]{V: int64(key), Valid: key != '-'}}}
	}
	w.Add(items)
	return w
}

// show returns a character for each item: its outcome, or ^ for a head, ! for a taken one and . otherwise.
func show(w *Window) string {
	var b strings.Builder
	for _, it := range w.items {
		switch {
		case it.Outcome != Waiting:
			b.WriteByte(" LAHFDP"[it.Outcome])
		case it.taken:
			b.WriteByte('!')
		case it.head:
			b.WriteByte('^')
		default:
			b.WriteByte('.')
		}
	}
	return b.String()
}

func first(w *Window) *Item { return w.Queues()[0].Take(1)[0] }

func TestFinish(t *testing.T) {
	for outcome, want := range map[Outcome]struct {
		shown             string
		waiting, outcomes int
	}{
		Accepted: {"A^^^^.", 5, 1},
		Passed:   {"P^.^^.", 5, 1},
		Failed:   {"F^H^^H", 3, 3},
		Died:     {"D^H^^H", 3, 3},
		Left:     {"^^^", 3, 0},
	} {
		w := filled("aba--a")
		w.Finish(first(w), outcome)
		if w.Prune(); show(w) != want.shown || w.Waiting != want.waiting || w.Outcomes != want.outcomes || w.Queues()[0].Len() != strings.Count(want.shown, "^") {
			t.Errorf("after Finish with outcome %d, the window is %s with %d waiting and %d outcomes, want %+v", outcome, show(w), w.Waiting, w.Outcomes, want)
		}
	}
}

func TestTrim(t *testing.T) {
	for _, c := range []struct {
		below int
		kind  Kind
		want  string
	}{
		{8, Ready, "!.^.^.."},
		{6, Ready, "!.^^."},
		{1, Ready, "!^^"},
		{3, Retry, "!^"},
		{1, Suspect, "!"},
	} {
		w := filled("aabacba")
		taken := first(w)
		for _, it := range w.items {
			it.Kind = c.kind
		}
		w.Trim(Load{c.below, 1})
		if w.Prune(); show(w) != c.want || w.Load.Rows != len(c.want) {
			t.Errorf("after Trim to below %d rows of kind %v, the window is %s, want %s", c.below, c.kind, show(w), c.want)
		}
		if w.Finish(taken, Accepted); w.heads != strings.Count(show(w), "^") || w.Waiting != len(c.want)-1 {
			t.Errorf("after Trim to below %d rows and Finish, the window is %s, want no trimmed message to become a head", c.below, show(w))
		}
	}
}

func TestFollowAndReturn(t *testing.T) {
	w := filled("abaab")
	run := Follow(w.Queues()[0].Take(2), 4, func(*Item) bool { return true })
	if show(w) != "!!!!." || run[2].Row.Seq != 2 {
		t.Fatalf("after taking a run, the window is %s, want four items taken", show(w))
	}
	w.Finish(run[0], Accepted)
	w.Finish(run[1], Accepted)
	for _, it := range run {
		w.Return(it)
	}
	if show(w) != "AA^.^" || w.Queues()[0].Len() != 2 {
		t.Errorf("after the call: %s with %d queued, want AA^.^ with 2", show(w), w.Queues()[0].Len())
	}
}

// During a read of due messages, a blocked row may be parked with a pos that equals its seq. The read must not mistake
// it for the known ready row and skip it, or the key's next message would be published first.
func TestKnownKeepsTablesApart(t *testing.T) {
	var w Window
	key := dialect.Message{KeyHash: sql.Null[int64]{Valid: true}}
	w.Add([]Item{{Flow: flow, Row: dialect.Row{Seq: 7, Blocked: true, Message: key}, Outcome: Held}})
	if k := w.Known(true); len(k.Keys)+len(k.Rows) > 0 {
		t.Errorf("a read of due messages would skip %+v, want nothing", k)
	}
}

// Before a message is settled, its key may be read again only if the message was ready and is accepted.
func TestKnown(t *testing.T) {
	w := filled("abc-")
	w.Finish(first(w), Accepted)
	w.Finish(first(w), Failed)
	if items := w.Collect(); len(items) != 2 || len(w.Collect()) != 0 {
		t.Fatalf("collected %d items, want 2, and none a second time", len(items))
	}
	if k := w.Known(false); k.Keys['a'] || !k.Keys['b'] || !k.Keys['c'] || k.Load.Rows != 2 {
		t.Errorf("during the settle, a read would skip %+v, want keys b and c and two rows", k)
	}
	w.Finish(first(w), Accepted)
	if w.Settled(); show(w) != "A^" || len(w.Known(false).Keys) != 0 {
		t.Errorf("after the settle, the window is %s, want A^ and no key to skip", show(w))
	}
}
