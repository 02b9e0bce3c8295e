package sqlstore

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// A Where is an operator's filter in an engine's SQL. A row must meet every condition. A Where holds
// only the conditions that are set, because a condition that is disabled by a parameter would keep
// the query planner from using an index.
type Where struct {
	All  bool // with no conditions, select every row instead of none
	ByID bool // the first condition lists ids, so a statement should use the index on id
	List []Condition
}

// A Condition is an SQL expression and its arguments.
type Condition struct {
	Text string
	Args []any
}

// Add appends a condition.
func (w *Where) Add(text string, args ...any) { w.List = append(w.List, Condition{text, args}) }

// Empty reports whether the filter is unset and therefore selects nothing.
func (w *Where) Empty() bool { return !w.All && len(w.List) == 0 }

// Between returns a statement's arguments in this order: before, the filter's arguments, after.
func (w *Where) Between(before []any, after ...any) []any {
	args := slices.Clone(before)
	for _, c := range w.List {
		args = append(args, c.Args...)
	}
	return append(args, after...)
}

// After returns a statement's own arguments followed by the filter's arguments.
func (w *Where) After(own ...any) []any { return w.Between(own) }

// Filters turns an operator's filter into an engine's conditions. The parked table has the
// alias p, the ready table r, and the done table d.
type Filters struct {
	Lanes int
	// Match adds the condition that a column, such as "p.topic", has a value. The value is a string, a lane (int), a
	// key hash or pos (int64), or a list of ids ([][16]byte) or states ([]string). Any element of a list may match.
	Match func(w *Where, column string, value any)
	// NotErased is the condition that a row has its content.
	NotErased Condition
	// Older adds the condition that a column of times is at least age ago.
	Older func(w *Where, column string, age time.Duration)
	// FirstShelf is a literal for the start of shelf 0; see [dialect.ShelfStart].
	FirstShelf string
	// Retry is a literal for that state, if the engine does not store it as text.
	Retry string
	// Reasons tells expired messages from other discarded ones.
	Reasons Reasons
}

// Of returns the conditions on a table of messages.
func (e Filters) Of(table dialect.Table, f dialect.Filter) *Where {
	switch table {
	case dialect.ReadyTable:
		return e.Ready(f)
	case dialect.ParkedTable:
		return e.Parked(f)
	default:
		return e.Done(f)
	}
}

// Parked returns the conditions on parked messages. It ignores the time bounds.
func (e Filters) Parked(f dialect.Filter) *Where {
	w, states := e.waiting(f, "p."), slices.Clone(f.States)
	for i := range states {
		if states[i] == dialect.Shelved {
			states[i] = dialect.Retry
		}
	}
	if len(states) > 0 {
		e.Match(w, "p.state", states)
	}
	if f.Pos != 0 {
		e.Match(w, "p.pos", f.Pos)
	}
	other := "(p.state <> " + cmp.Or(e.Retry, "'retry'")
	switch retry, shelved := slices.Contains(f.States, dialect.Retry), slices.Contains(f.States, dialect.Shelved); {
	case retry && !shelved:
		w.Add(other + " OR p.available_at < " + e.FirstShelf + ")")
	case shelved && !retry:
		w.Add(other + " OR p.available_at >= " + e.FirstShelf + ")")
	}
	return w
}

// Ready returns the conditions on ready messages. It ignores states and the time bounds.
func (e Filters) Ready(f dialect.Filter) *Where { return e.waiting(f, "r.") }

// waiting returns the conditions that ready and parked messages share.
func (e Filters) waiting(f dialect.Filter, table string) *Where {
	w := e.content(f, table)
	if f.OlderThan > 0 {
		e.Older(w, table+"created_at", f.OlderThan)
	}
	return w
}

// Requeue is Parked without the erased messages.
func (e Filters) Requeue(f dialect.Filter) *Where { return e.notErased(e.Parked(f)) }

// Done returns the conditions on the done messages to replay. It ignores states, and leaves
// the time bounds to the cursor.
func (e Filters) Done(f dialect.Filter) *Where {
	w := e.content(f, "d.")
	w.All = w.All || f.DoneWithin > 0 || f.DoneBefore > 0
	if f.Outcome == dialect.Expired {
		e.Match(w, "d.outcome", dialect.Discarded)
		w.Add(e.Reasons.IsExpired("d.reason"))
	} else if f.Outcome != "" {
		e.Match(w, "d.outcome", f.Outcome)
	}
	return e.notErased(w)
}

// content returns the conditions on the columns that all messages have.
func (e Filters) content(f dialect.Filter, table string) *Where {
	w := &Where{All: f.All, ByID: len(f.IDs) > 0}
	if w.ByID {
		e.Match(w, table+"id", f.IDs)
	}
	if f.Key.Valid {
		// Lane and hash let the query use the index parked_key.
		hash := dialect.KeyHash(f.Key.V)
		e.Match(w, table+"lane", dialect.LaneOfKey(hash, e.Lanes))
		e.Match(w, table+"key_hash", hash)
		e.Match(w, table+"key", f.Key.V)
	}
	if f.Topic != "" {
		e.Match(w, table+"topic", f.Topic)
	}
	if f.Type != "" {
		e.Match(w, table+"type", f.Type)
	}
	return w
}

// notErased adds a condition to w that excludes erased messages. An empty w stays empty.
func (e Filters) notErased(w *Where) *Where {
	if !w.Empty() {
		w.List = append(w.List, e.NotErased)
	}
	return w
}

// Filtered is a statement with a slot for a filter's conditions.
type Filtered struct {
	Head, Tail string
	HeadByID   string // if set, it replaces Head for a filter with ids; see [Hints]
}

// idHint matches a hint for ids.
var idHint = regexp.MustCompile(`\[ids:([^]]*)]`)

// Hints returns the texts of a statement for filters without and with ids. Only the second keeps the HINT
// of each [ids:HINT]. With old statistics, a server would otherwise read a whole lane or table for each list of ids.
func Hints(text string) (plain, byID string) {
	return idHint.ReplaceAllString(text, ""), idHint.ReplaceAllString(text, "$1")
}

// Split cuts text at the slot {filter}. It fills in the names afterwards, so a name cannot be
// mistaken for the slot.
func Split(text string, expand func(string) string) Filtered {
	head, tail, _ := strings.Cut(text, "{filter}")
	plain, byID := Hints(head)
	return Filtered{Head: expand(plain), Tail: expand(tail), HeadByID: expand(byID)}
}

// With renders the statement with w's conditions.
func (q Filtered) With(w *Where) string { return q.Numbered(w, "", 0) }

// Numbered is like With for an engine with numbered parameters, which begin with mark. Each condition
// has at most one argument. Its number replaces the condition's question marks and follows the
// numbers of the statement's own arguments.
func (q Filtered) Numbered(w *Where, mark string, own int) string {
	var b strings.Builder
	if w.ByID {
		q.Head = cmp.Or(q.HeadByID, q.Head)
	}
	b.WriteString(q.Head)
	for _, c := range w.List {
		if mark != "" && len(c.Args) > 0 {
			own++
			c.Text = strings.ReplaceAll(c.Text, "?", mark+strconv.Itoa(own))
		}
		b.WriteString("\n      AND " + c.Text)
	}
	b.WriteString(q.Tail)
	return b.String()
}

// Marks returns "?, ?, ?" for n = 3.
func Marks(n int) string { return "?" + strings.Repeat(", ?", n-1) }

// Pairs returns "(?, ?), (?, ?)" for n = 2.
func Pairs(n int) string { return "(?, ?)" + strings.Repeat(", (?, ?)", n-1) }
