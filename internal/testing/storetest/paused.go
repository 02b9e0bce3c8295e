package storetest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// testPausedTopics checks that Due omits the heads of the topics in Limit.Paused, and the rows held
// behind them. These rows must not count toward the row or byte limit.
func testPausedTopics(f *Fixture) {
	f.Insert(lettered("a1 a2 b1 b2 b3 c1 c2 x y")...)
	f.Insert(in(0, "low"), in(2, "high"), in(1, "later"), delayed(time.Nanosecond, in(1, "scheduled")))
	f.park(f.Claim(0, "me"), "low:retry")
	f.park(f.Claim(2, "me"), "high:retry")
	f.park(f.Claim(1, "me"), "a1:retry* a2:held b1:retry* b2:held b3:held c1:retry* c2:held x:retry y:retry later:retry")
	f.Exec(`UPDATE {parked} SET available_at = `+f.fromNow(time.Hour)+` WHERE topic = {arg}`, Text("later"))
	for i, head := range []string{"a1", "x", "b1", "c1", "y"} {
		f.Exec(`UPDATE {parked} SET available_at = `+f.fromNow(time.Duration(i-9)*time.Hour)+` WHERE topic = {arg}`, Text(head))
	}
	for _, c := range []struct {
		limit        dialect.Limit
		paused, want string
	}{
		{dialect.Limit{Rows: 99}, "", "[a1 a2 x b1 b2 b3 c1 c2 y]"},
		{dialect.Limit{Rows: 99}, "other", "[a1 a2 x b1 b2 b3 c1 c2 y]"},
		{dialect.Limit{Rows: 99}, "x a1 x", "[b1 b2 b3 c1 c2 y]"},
		{dialect.Limit{Rows: 99}, "a1 b1 c1 x y", "[]"},
		{dialect.Limit{Rows: 99}, "a1 b2 c1", "[x b1 b2 b3 y]"}, // a run has no gaps
		{dialect.Limit{Rows: 1}, "a1 x", "[b1]"},
		{dialect.Limit{Rows: 3}, "a1 x c1 y", "[b1 b2 b3]"},
		{dialect.Limit{Rows: 99, Bytes: 1}, "a1 x", "[b1]"},
		{dialect.Limit{Rows: 1, Except: []int64{lettered("a1 b1")[1].KeyHash.V}}, "a1 x", "[c1]"},
	} {
		c.limit.Paused = strings.Fields(c.paused)
		f.Is(fmt.Sprintf("%+v", c.limit), f.Due(c.limit), c.want)
	}
	f.Clear()
	f.checkPausedText()
}

// checkPausedText checks that paused topics compare exactly, and that their list may be long.
func (f *Fixture) checkPausedText() {
	longest := strings.Repeat(`"`, 255)
	topics := []string{
		longest, longest[1:], "a", "A", "a ", " a", "ä", "a\u0308", "😀", "😁", "a,b", "%", "_", "1", "1.0", "NULL", "null",
		`it's "\ ? $1 :1 @p1 {ready}`, `\u0061`, "<\t\n\u2028>",
	}
	var messages []dialect.Message
	for _, topic := range topics {
		messages = append(messages, Message(topic, ""))
	}
	f.Insert(messages...)
	rows, err := f.Store.Ready(f.Context(), f.DB, 1, 0, dialect.Limit{Rows: 99})
	f.OK(err)
	var s dialect.Settlement
	for _, r := range rows {
		s.Failed = append(s.Failed, dialect.Failure{Ref: r.Ref(), Attempts: 1})
	}
	f.Settle(f.Claim(1, "me"), s)
	leftOut := func(paused ...string) string {
		due := f.Due(dialect.Limit{Rows: 99, Paused: paused})
		return fmt.Sprintf("%q", slices.DeleteFunc(slices.Clone(topics), func(t string) bool { return slices.Contains(due, t) }))
	}
	for _, topic := range topics {
		f.Is("topics that Due omits", leftOut(topic), fmt.Sprintf("[%q]", topic))
	}
	f.Is("topics omitted when the empty topic is paused", leftOut(""), "[]")

	short, long := make([]string, dialect.MaxPaused), make([]string, dialect.MaxPaused)
	for i := range dialect.MaxPaused {
		short[i], long[i] = fmt.Sprint("t", i), fmt.Sprintf("%s%04d", longest[4:], i)
	}
	// An engine may honor only as many topics as fit a statement.
	short[len(short)-1], long[0] = "a", longest
	f.Is("topics omitted for a long list of paused topics", leftOut(short...), `["a"]`)
	f.Is("topics omitted for a list of the longest topics", leftOut(long...), fmt.Sprintf("[%q]", longest))
}
