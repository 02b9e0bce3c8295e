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
	f.checkPausedText(Message, func(topics []string) dialect.Limit { return dialect.Limit{Paused: topics} })
}

// testPausedTypes is like testPausedTopics, for Limit.PausedTypes.
func testPausedTypes(f *Fixture) {
	messages := lettered("a1 a2 b1 b2 x y z")
	for i, kind := range []string{"slow", "fast", "fast", "slow", "slow", "fast", "slow"} {
		messages[i].Type = kind
	}
	f.Insert(messages...)
	f.park(f.Claim(1, "me"), "a1:retry* a2:held b1:retry* b2:held x:retry y:retry z:retry")
	for i, head := range []string{"a1", "x", "b1", "y", "z"} {
		f.Exec(`UPDATE {parked} SET available_at = `+f.fromNow(time.Duration(i-9)*time.Hour)+` WHERE topic = {arg}`, Text(head))
	}
	for _, c := range []struct {
		limit        dialect.Limit
		paused, want string
	}{
		{dialect.Limit{Rows: 99}, "a1/slow", "[x b1 b2 y z]"},
		{dialect.Limit{Rows: 99}, "x/fast y/slow slow/x", "[a1 a2 x b1 b2 y z]"}, // both parts must match one entry
		{dialect.Limit{Rows: 99}, "x/ /slow /", "[a1 a2 x b1 b2 y z]"},
		{dialect.Limit{Rows: 99}, "x/slow b2/slow y/fast x/slow", "[a1 a2 b1 b2 z]"}, // a run has no gaps
		{dialect.Limit{Rows: 99, Paused: []string{"b1", "z"}}, "x/slow z/fast", "[a1 a2 y]"},
		{dialect.Limit{Rows: 1}, "a1/slow x/slow", "[b1]"},
		{dialect.Limit{Rows: 99, Bytes: 1}, "a1/slow x/slow", "[b1]"},
		{dialect.Limit{Rows: 1, Except: []int64{messages[2].KeyHash.V}, Paused: []string{"a1"}}, "x/slow", "[y]"},
	} {
		for entry := range strings.FieldsSeq(c.paused) {
			topic, kind, _ := strings.Cut(entry, "/")
			c.limit.PausedTypes = append(c.limit.PausedTypes, dialect.TopicType{Topic: topic, Type: kind})
		}
		f.Is(fmt.Sprintf("%+v", c.limit), f.Due(c.limit), c.want)
	}
	for _, pair := range []func(text string) dialect.TopicType{
		func(text string) dialect.TopicType { return dialect.TopicType{Topic: text, Type: "made"} },
		func(text string) dialect.TopicType { return dialect.TopicType{Topic: "orders", Type: text} },
	} {
		f.Clear()
		f.checkPausedText(func(text, key string) dialect.Message {
			m := Message(pair(text).Topic, key)
			m.Type = pair(text).Type
			return m
		}, func(texts []string) (limit dialect.Limit) {
			for _, text := range texts {
				limit.PausedTypes = append(limit.PausedTypes, pair(text))
			}
			return limit
		})
	}
}

// checkPausedText checks that paused names compare exactly, and that their list may be long. The
// function named makes a message with a name, and pause makes a limit that pauses names.
func (f *Fixture) checkPausedText(named func(name, key string) dialect.Message, pause func(names []string) dialect.Limit) {
	longest := strings.Repeat(`"`, 255)
	names := []string{
		longest, longest[1:], "a", "A", "a ", " a", "ä", "a\u0308", "😀", "😁", "a,b", "%", "_", "1", "1.0", "NULL", "null",
		`it's "\ ? $1 :1 @p1 {ready}`, `\u0061`, "<\t\n\u2028>",
	}
	var messages []dialect.Message
	for _, name := range names {
		messages = append(messages, named(name, ""))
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
		limit := pause(paused)
		limit.Rows = 99
		due, err := f.Store.Due(f.Context(), f.DB, 1, limit)
		f.OK(err)
		var omitted []string
		for i, name := range names {
			if !slices.ContainsFunc(due, func(r dialect.Row) bool { return r.ID == messages[i].ID }) {
				omitted = append(omitted, name)
			}
		}
		return fmt.Sprintf("%q", omitted)
	}
	for _, name := range names {
		f.Is("names that Due omits", leftOut(name), fmt.Sprintf("[%q]", name))
	}
	f.Is("names omitted when the empty name is paused", leftOut(""), "[]")

	short, long := make([]string, dialect.MaxPaused), make([]string, dialect.MaxPaused)
	for i := range dialect.MaxPaused {
		short[i], long[i] = fmt.Sprint("t", i), fmt.Sprintf("%s%04d", longest[4:], i)
	}
	// An engine may honor only as many names as fit a statement.
	short[len(short)-1], long[0] = "a", longest
	f.Is("names omitted for a long list", leftOut(short...), `["a"]`)
	f.Is("names omitted for a list of the longest names", leftOut(long...), fmt.Sprintf("[%q]", longest))
}
