package storetest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
)

// Clear deletes all messages and frees the lanes.
func (f *Fixture) Clear() {
	f.Helper()
	f.Exec(`DELETE FROM {ready}`)
	f.Exec(`DELETE FROM {parked}`)
	f.Exec(`DELETE FROM {done}`)
	f.Exec(`UPDATE {lane} SET owner = {nobody}, lease_until = {past}`)
}

// Invariant checks that every held row follows a blocking row of its key, and that only a
// key's first blocking row is retried.
func (f *Fixture) Invariant() {
	f.Helper()
	f.Is("keys whose held rows have no head", f.Count(`
		SELECT COUNT(*) FROM {parked} h WHERE h.State = {held} AND NOT EXISTS (
			SELECT 1 FROM {parked} b WHERE b.lane = h.lane AND b.key_hash = h.key_hash AND b.blocking = {true} AND b.seq < h.Seq)`), 0)
	f.Is("keys with two heads that retry", f.Count(`
		SELECT COUNT(*) FROM (SELECT lane FROM {parked} WHERE blocking = {true} AND state = {retry} GROUP BY lane, key_hash HAVING COUNT(*) > 1) t`), 0)
	f.Is("retries after another head", f.Count(`
		SELECT COUNT(*) FROM {parked} h WHERE h.State = {retry} AND h.blocking = {true} AND EXISTS (
			SELECT 1 FROM {parked} b WHERE b.lane = h.lane AND b.key_hash = h.key_hash AND b.blocking = {true} AND b.seq < h.Seq)`), 0)
}

// Parked lists the parked rows as topic:state in seq order. A star marks a blocking row.
func (f *Fixture) Parked() []string {
	f.Helper()
	list := f.List(`SELECT topic,
		CASE state WHEN {scheduled} THEN ':scheduled' WHEN {retry} THEN ':retry' WHEN {held} THEN ':held' WHEN {dead} THEN ':dead' END,
		CASE WHEN blocking = {true} THEN '*' END
		FROM {parked} ORDER BY CASE WHEN seq IS NULL THEN 1 ELSE 0 END, seq, pos`)
	join := strings.NewReplacer(" :", ":", " *", "*")
	for i, row := range list {
		list[i] = strings.TrimSpace(join.Replace(row))
	}
	return list
}

// ReadyTopics lists the ready messages by lane and seq.
func (f *Fixture) ReadyTopics() []string {
	return f.List(`SELECT topic FROM {ready} ORDER BY lane, seq`)
}

// Waiting lists the ready and parked messages by seq.
func (f *Fixture) Waiting() []string {
	return f.List(`SELECT topic FROM (SELECT topic, seq FROM {ready} UNION ALL SELECT topic, seq FROM {parked}) w ORDER BY seq`)
}

// Findings returns the problems that Inspect finds. If harmless is true, it requires that there are
// no problems, and returns the warnings instead.
func (f *Fixture) Findings(harmless bool) []string {
	f.Helper()
	found := f.Inspect()
	if !harmless {
		return found.Problems
	}
	f.Is("problems", found.Problems, "[]")
	return found.Warnings
}

// Seq returns the seq of a ready message.
func (f *Fixture) Seq(topic string) int64 {
	f.Helper()
	return f.Ref(topic).Place
}

// Ref identifies a ready message.
func (f *Fixture) Ref(topic string) dialect.Ref {
	f.Helper()
	return f.refBy(`SELECT seq, id FROM {ready} WHERE topic = {arg}`, topic)
}

// ParkedRef identifies a parked message.
func (f *Fixture) ParkedRef(topic string) dialect.Ref {
	f.Helper()
	return f.refBy(`SELECT pos, id FROM {parked} WHERE topic = {arg}`, topic)
}

func (f *Fixture) refBy(text, topic string) (r dialect.Ref) {
	f.Helper()
	if err := f.plain().QueryRowContext(f.Context(), f.SQL(text), f.args(Text(topic))...).Scan(&r.Place, (*uuid.UUID)(&r.ID)); err != nil {
		f.Fatalf("%s: %v", topic, err)
	}
	return r
}

// Refs identifies ready messages.
func (f *Fixture) Refs(topics ...string) (list []dialect.Ref) {
	f.Helper()
	for _, t := range topics {
		list = append(list, f.Ref(t))
	}
	return list
}

// ParkedRefs identifies parked messages.
func (f *Fixture) ParkedRefs(topics ...string) (list []dialect.Ref) {
	f.Helper()
	for _, t := range topics {
		list = append(list, f.ParkedRef(t))
	}
	return list
}

// Messages dumps all messages, without the times when they were parked and when they are due.
func (f *Fixture) Messages() []string {
	f.Helper()
	const content = "lane, seq, id, topic, {key}, key_hash, type, content_type, headers, {payload}, revision, replay"
	return slices.Concat(
		f.dump("{ready}", content, "created_at", "ready_at"),
		f.dump("{parked}", content+", pos, state, blocking, attempts, reason{, extra}", "created_at"),
		f.dump("{done}", content+", pos, outcome, attempts, reason", "created_at", "done_at"))
}

// State dumps all messages and lanes.
func (f *Fixture) State() []string {
	f.Helper()
	return slices.Concat(f.Messages(),
		f.dump("{parked}", "pos", "parked_at", "available_at"),
		f.dump("{lane}", "lane, owner, epoch", "lease_until", "served_at"))
}

func (f *Fixture) dump(table, columns string, times ...string) (list []string) {
	f.Helper()
	all := []string{columns}
	for _, column := range times {
		all = append(all, fmt.Sprintf(cmp.Or(f.Engine.TimeText, "%s"), column))
	}
	for _, row := range f.List(`SELECT ` + strings.Join(all, ", ") + ` FROM ` + table) {
		list = append(list, fmt.Sprintf("%s %q", table, row))
	}
	slices.Sort(list)
	return list
}

func (f *Fixture) doneTopics() []string { return f.List(`SELECT topic FROM {done} ORDER BY seq`) }

// attempts lists the attempts of the parked rows that have a seq, in its order.
func (f *Fixture) attempts() []string {
	return f.List(`SELECT attempts FROM {parked} WHERE seq IS NOT NULL ORDER BY seq`)
}
