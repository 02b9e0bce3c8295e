package storetest

import (
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
)

// Engines read the held rows of up to 8, or up to 128, keys with one statement.
func testDueSeveralKeys(f *Fixture) { f.checkDueRuns(9) }
func testDueManyKeys(f *Fixture)    { f.checkDueRuns(130) }

// Heads without a key take their places too, so they leave a key no more than the depth.
func testDueDepthBesideNoKeys(f *Fixture) {
	f.Insert(lettered("a1 a2 a3 a4 a5 a6 s t u v w x y")...)
	lease := f.Claim(1, "me")
	f.park(lease, "a1:retry* a2:held a3:held a4:held a5:held a6:held s:retry t:retry u:retry v:retry w:retry x:retry y:retry")
	f.Exec(`UPDATE {parked} SET available_at = {past} WHERE topic = {arg}`, Text("a1"))
	f.Is("the key's rows", f.dueRuns(dialect.Limit{Rows: 8, Depth: 3})[0], "[a1 a2 a3 a4]")
}

// checkDueRuns checks that each of n keys gets its own held rows, up to its share or its next blocking row.
func (f *Fixture) checkDueRuns(n int) {
	keys := keysByHash(n + 2)
	inner := keys[1 : n+1]
	outer := []string{keys[0], keys[n+1]}
	var messages []dialect.Message
	states := map[string]string{} // by topic
	for _, layer := range []struct {
		keys         []string
		topic, state string
	}{
		{inner, "head", "retry*"},
		{outer, "other head", "dead*"},
		{outer, "other held", "held"},
		{inner, "first", "held"},
		{inner, "skipped", "dead"},
		{inner, "second", "held"},
		{inner, "barrier", "dead*"},
		{inner, "beyond", "held"},
	} {
		states[layer.topic] = layer.state
		for _, key := range layer.keys {
			messages = append(messages, Message(layer.topic, key))
		}
	}
	f.Insert(messages...)
	var s dialect.Settlement
	for _, r := range f.Ready(1, 0, dialect.Limit{Rows: len(messages)}) {
		if state := states[r.Topic]; state == "held" {
			s.Hold = append(s.Hold, r.Ref())
		} else {
			s.Failed = append(s.Failed, failed(r.Ref(), state))
		}
	}
	f.settleOnly(f.Claim(1, "me"), s)

	for _, c := range []struct {
		limit dialect.Limit
		runs  int
		run   string
	}{
		{dialect.Limit{Rows: 9 * n}, n, "[head first second]"},
		{dialect.Limit{Rows: 2 * n}, n, "[head first]"},
		{dialect.Limit{Rows: 2 * (n - 1), Depth: 1}, n - 1, "[head first]"},
		{dialect.Limit{Rows: 3 * n, Depth: 9}, n, "[head first second]"}, // short runs leave room for more keys
	} {
		f.Is(fmt.Sprintf("runs with %+v", c.limit), f.dueRuns(c.limit), slices.Repeat([]string{c.run}, c.runs))
	}
}

// dueRuns returns the topics of the due rows, and starts a new list wherever the key changes.
func (f *Fixture) dueRuns(limit dialect.Limit) (runs [][]string) {
	f.Helper()
	rows, err := f.Store.Due(f.Context(), f.DB, 1, limit)
	f.OK(err)
	for i := range rows {
		if i == 0 || rows[i].Key != rows[i-1].Key {
			runs = append(runs, nil)
		}
		last := len(runs) - 1
		runs[last] = append(runs[last], rows[i].Topic)
	}
	return runs
}
