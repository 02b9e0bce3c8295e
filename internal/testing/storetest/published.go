package storetest

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// publishAgo publishes messages in one settle, and dates it back.
func (f *Fixture) publishAgo(hours int, messages ...dialect.Message) {
	f.Helper()
	f.Insert(messages...)
	f.Settle(f.Claim(1, "me"), f.published(0, len(messages)))
	f.Exec(`UPDATE {done} SET done_at = ` + f.fromNow(time.Duration(-hours)*time.Hour) + ` WHERE done_at > ` + f.fromNow(-30*time.Minute))
}

// windowed begins a search for published messages in small windows.
func (f *Fixture) windowed(window int, filter dialect.Filter) (*selection.Source, selection.Request) {
	f.Helper()
	source := selection.New(f.Resolved(), f.DB, f.Tables.Lanes)
	source.Window = window
	filter.All, filter.Outcome = true, dialect.Published
	q := selection.Request{Filter: selection.Filter{Filter: filter}}
	f.OK(source.Begin(f.Context(), &q))
	return source, q
}

// publishHistory publishes u, v, w and x together, y, and z. The messages u and y have the same id, as have v and z.
func (f *Fixture) publishHistory() {
	u, v := Message("u", ""), Message("v", "")
	f.publishAgo(9, u)
	f.publishAgo(7, v)
	f.publishAgo(5, Message("w", ""), Message("x", ""))
	f.publishAgo(3, withID(u.ID, Message("y", "")))
	f.publishAgo(1, withID(v.ID, Message("z", "")))
}

// A replay takes the same messages with any window, and a step ends at its window's edge.
func testReplayInWindows(f *Fixture) {
	f.publishHistory()
	for _, window := range []int{1, 3, 6} {
		for until, want := range map[time.Duration]string{0: "[w x y z]", 2 * time.Hour: "[v w x y]"} {
			source, q := f.windowed(window, dialect.Filter{DoneBefore: until})
			f.Is("counted", f.number(source.RunReplay(f.Context(), q, selection.Options{DryRun: true})), 4)
			f.Is("replayed", f.number(source.RunReplay(f.Context(), q, selection.Options{})), 4)
			f.Is(fmt.Sprintf("ready with a window of %d, until %v", window, until), f.ReadyTopics(), want)
			f.Exec(`DELETE FROM {ready}`)
		}
	}

	source, q := f.windowed(2, byTopic("z"))
	var counts []int
	var positions []string
	opts := selection.Options{DryRun: true, Progress: func(n int, position string) {
		counts, positions = append(counts, n), append(positions, position)
	}}
	f.number(source.RunReplay(f.Context(), q, opts))
	f.Is("the count before each step", counts, "[0 0 0 1]")
	f.OK(q.Resume(positions[2]))
	counts = nil
	f.number(source.RunReplay(f.Context(), q, opts))
	f.Is("the count before each step after a resume", counts, "[0 1]")
}

func testListInWindows(f *Fixture) {
	f.publishHistory()
	for _, window := range []int{1, 3, 6} {
		for limit, want := range map[int]string{0: "uvwxyz", 3: "uvw xyz", 5: "uvwxy z"} {
			source, q := f.windowed(window, dialect.Filter{})
			var got strings.Builder
			for range 3 {
				next, err := source.ListDone(f.Context(), q, limit, func(rows []selection.Row) error {
					for i := range rows {
						got.WriteString(rows[i].Topic)
					}
					return nil
				})
				f.OK(err)
				if next == "" {
					break
				}
				got.WriteString(" ")
				f.OK(q.Resume(next))
			}
			f.Is(fmt.Sprint("pages with a window of ", window), got.String(), want)
		}
	}

	// A short page asks for few rows, or paging would read the same rows many times.
	_, q := f.windowed(1, dialect.Filter{})
	thousands := regexp.MustCompile(`\b20{3,4}([^-\d]|$)`) // but not a date in 2000
	watched := watchedKeys{Store: f.Store, before: func(bool) error { return nil }, saw: func(text string) {
		if thousands.MatchString(text) {
			f.Errorf("a page of one message runs %s", text)
		}
	}}
	source := selection.New(engine.New(f.Engine.Dialect, watched), f.DB, f.Tables.Lanes)
	_, err := source.ListDone(f.Context(), q, 1, func([]selection.Row) error { return nil })
	f.OK(err)
}

func testFindPublished(f *Fixture) {
	ctx, box := f.Context(), f.bound()
	refund := Message("v", Key(0))
	refund.Type = "refunded"
	f.publishAgo(3, Message("u", ""))
	f.publishAgo(1, refund)
	lease := f.Claim(1, "me")
	f.Insert(Message("w", ""), Message("x", ""), Message("y", ""), Message("z", ""))
	f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref("w"), Attempts: 2, Reason: "100% bäd"}}})
	f.Settle(lease, dialect.Settlement{Archive: true, PublishedParked: f.ParkedRefs("w")})
	f.park(lease, "x:dead y:dead")
	f.discardEach("x")
	f.tick()

	find := func(filter outbox.Filter, opts outbox.FindOptions) (topics []string) {
		list, _, err := box.FindPublished(ctx, filter, opts)
		f.OK(err)
		for _, m := range list {
			topics = append(topics, m.Topic)
			want, err := box.Find(ctx, m.ID)
			f.OK(err)
			f.Is("the time of the publish", m.ChangedAt(), want[0].ChangedAt())
			m.Age, m.Since = want[0].Age, want[0].Since
			f.Is("details", m.Standing, want[0])
		}
		return topics
	}
	for want, filters := range map[string][]outbox.Filter{
		"[u v w]": {{}, {EnqueuedWithin: time.Hour}},
		"[u]":     {{Topic: "u"}, {Until: 2 * time.Hour}},
		"[v]":     {{Type: "refunded"}, {Key: Key(0)}, {Since: 2 * time.Hour, Until: 30 * time.Minute}},
		"[w]":     {{Error: "% bä"}, {Error: "100% bäd", ExactError: true}},
		"[u v]":   {{ExactError: true}},
		"[]":      {{Topic: "U"}, {Error: "Bäd"}, {EnqueuedWithin: time.Microsecond}},
	} {
		for _, filter := range filters {
			f.Is("published with "+filter.String(), find(filter, outbox.FindOptions{}), want)
		}
	}
	f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref("z"), Reason: frozen.BacklogText}}}) // only set aside
	f.Settle(lease, dialect.Settlement{Archive: true, PublishedParked: f.ParkedRefs("z")})
	f.Is("failed", find(outbox.Filter{}, outbox.FindOptions{Failed: true}), "[w]")
}

// checkPublished checks that the list of published messages has exactly these, each with its content.
func (f *Fixture) checkPublished(messages []dialect.Message) {
	f.Helper()
	for _, payload := range []bool{false, true} {
		list, _, err := f.bound().FindPublished(f.Context(), outbox.Filter{}, outbox.FindOptions{Payload: payload})
		f.OK(err)
		f.Is("published messages", len(list), len(messages))
		for _, m := range messages {
			want := dialect.Content{ContentType: m.ContentType, Headers: m.Headers, Size: int64(len(m.Payload))}
			if payload {
				want.Payload = m.Payload
			}
			f.Is("the content of "+m.Topic+" is listed", slices.ContainsFunc(list, func(p outbox.PublishedMessage) bool {
				return p.ID == m.ID && p.Topic == m.Topic && reflect.DeepEqual(p.Content, want)
			}), true)
		}
	}
}

// Each copy of an id is listed with its own payload.
func testPublishedContent(f *Fixture) {
	x := Message("x", "")
	y, z := withID(x.ID, Message("y", "")), withID(x.ID, Message("z", ""))
	x.Payload, y.Payload, z.Payload = []byte("wrong"), []byte("edited"), []byte("edited again")
	f.publishAgo(2, x)
	f.publishAgo(1, y)
	f.Insert(z)
	f.checkPublished([]dialect.Message{x, y})
}

// Find gives the times that are stored.
func testClockTimes(f *Fixture) {
	ctx, box := f.Context(), f.bound()
	done, ready, parked := Message("x", ""), Message("y", ""), delayed(time.Hour, Message("z", ""))
	f.publishAgo(1, done)
	f.Insert(ready, parked)
	for table, m := range map[dialect.Table]dialect.Message{dialect.DoneTable: done, dialect.ReadyTable: ready, dialect.ParkedTable: parked} {
		f.backdate("{"+string(table)+"}", m.Topic, "created_at", 2)
		stored, err := sqlrepair.New(f.Resolved().SQL(), f.DB).Lookup(ctx, table, dialect.Filter{IDs: [][16]byte{m.ID}})
		f.OK(err)
		found, err := box.Find(ctx, m.ID)
		f.OK(err)
		f.Is("created", found[0].CreatedAt, time.UnixMicro(stored[0].Created).UTC())
		f.Is("changed", found[0].ChangedAt(), time.UnixMicro(stored[0].At).UTC())
		var due time.Time
		if table == dialect.ParkedTable {
			due = time.UnixMicro(stored[0].Due).UTC()
		}
		f.Is("due", found[0].DueAt(), due)
	}
}
