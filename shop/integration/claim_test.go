package integration_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
	"github.com/outbox-suite/outbox/sqlite"
)

// forbid makes it an error for the entry to publish a message with the topic.
func (s *site) forbid(e *shop.Entry, topic string) *shop.Entry {
	tb := s.tb
	e.Publisher = relay.PublisherFunc(func(ctx context.Context, messages []relay.Message) []error {
		for _, m := range messages {
			if m.Topic == topic {
				tb.Errorf("%s published another entry's message", e.Name)
			}
		}
		return s.broker.Publish(ctx, messages)
	})
	return e
}

func (s *site) sendTo(o *outbox.Outbox, topic string) (arrival func()) {
	ids, err := enqueue(o, outbox.Message{Topic: topic, Type: "placed"})
	s.must(err)
	return func() { s.arrival(ids[0]) }
}

// refuses waits until the shop sets the outbox aside with an error that contains text.
func (s *site) refuses(sh *shop.Shop, name, text string) {
	s.tb.Helper()
	await.True(s.tb, name+" to say "+text, func() bool {
		for _, status := range sh.Status() {
			if strings.Replace(status.Name, s.stem, "", 1) == name && status.Err != nil && strings.Contains(status.Err.Error(), text) {
				return true
			}
		}
		return false
	})
}

func testNarrower(_ *testing.T, s *site, boxes []*outbox.Outbox) {
	arrival := s.sendTo(boxes[1], "b")
	sh, _ := s.run(shop.Config{}, s.forbid(s.entry("all", "*"), "b"), s.entry("some", "[bc]"), s.entry("one", "c*"))
	s.serves(sh, "all/a", "some/b", "some/c") // neither [bc] nor c* is narrower than the other
	arrival()
	s.must(sh.AwaitEmpty(s.tb.Context())) // "one" serves no outbox, but its pattern matches
}

// A named entry keeps its outbox although a pattern comes first and reaches the server first.
func testTwoPools(_ *testing.T, s *site, boxes []*outbox.Outbox) {
	for rival, schema := range map[string]string{"own": "b", "own/b": "b*"} {
		all := s.forbid(s.entry("all", "*"), "b")
		all.DB = s.open()
		s.wire.down.Store(true)
		arrival := s.sendTo(boxes[1], "b")
		sh, stop := s.run(shop.Config{FindEvery: 200 * time.Millisecond}, all, s.entry("own", schema))
		s.refuses(sh, "all/b", "cannot be checked")
		s.arrival(s.send(boxes[0], 0))
		s.wire.down.Store(false)
		s.refuses(sh, "all/b", "the same outbox as own")
		s.serves(sh, "all/a", "all/c", rival)
		arrival()
		if rival == "own" { // the entry names another tenant now, and cannot log in
			next := s.entry("own", "c")
			next.DB = s.open()
			s.must(next.DB.Close())
			s.must(sh.Update(all, next))
			s.serves(sh, "all/a", "all/b")
		}
		s.must(sh.Update(all))
		s.serves(sh, "all/a", "all/b", "all/c")
		stop()
	}
}

// An entry keeps its outbox even if the tables appear while it sleeps.
func testEntryBeforeTenant(_ *testing.T, s *site, _ []*outbox.Outbox) {
	all, own := s.forbid(s.entry("all", "*"), "new"), s.entry("own", "new")
	all.DB, own.Sleep = s.open(), time.Millisecond
	sh, stop := s.run(shop.Config{FindEvery: 100 * time.Millisecond}, all, own)
	defer s.drop("new")
	defer stop()
	await.True(s.tb, "the sleep", func() bool { list := sh.Status(); return len(list) > 0 && list[len(list)-1].Asleep })
	s.wire.down.Store(true) // halfway through its migration, an outbox has no id to compare
	o := s.tenant("new")
	s.wire.down.Store(false)
	arrival := s.sendTo(o, "new")
	s.refuses(sh, "all/new", "the same outbox as own") // for this, the shop must wake the entry by itself
	sh.Wake("own")                                     // it may have gone back to sleep before the message came
	arrival()
}

func testTenants(t *testing.T, s *site, boxes []*outbox.Outbox) {
	s.exec(s.admin, "CREATE SCHEMA "+s.stem+"bare")
	defer s.drop("bare")
	s.tenant("odd$")
	defer s.drop("odd$")
	var got, logged sync.Map
	e := s.entry("t", "*")
	e.Relay.Source, e.Relay.Prefix = "/t/{schema}", "{schema}."
	e.Publisher = relay.PublisherFunc(func(ctx context.Context, messages []relay.Message) []error {
		for _, m := range messages {
			got.Store(m.ID, m.Source+" "+m.Prefix+m.Topic)
		}
		return s.broker.Publish(ctx, messages)
	})
	sh, stop := s.run(shop.Config{Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr { logged.Store(a.Key, a.Value.String()); return a },
	}))}, e)
	defer stop()
	for _, o := range boxes {
		id, schema := s.send(o, 0), o.Tables().Schema
		s.arrival(id)
		if text, _ := got.Load(id); text != "/t/"+schema+" "+schema+".orders" {
			t.Errorf("schema %s: got source and topic %q, want the schema in both", schema, text)
		}
	}
	s.refuses(sh, "t/odd$", "cannot be in a prefix")
	await.True(s.tb, "the schema without tables in the log", func() bool {
		text, _ := logged.Load("finding")
		return text != nil && strings.Contains(text.(string), `leaves out ["`+s.stem+`bare"]`)
	})
}

// inspected is an engine that counts the calls of Inspect.
type inspected struct {
	dialect.Dialect
	count *atomic.Int32
}

type inspectedStore struct {
	dialect.Store
	count *atomic.Int32
}

func (d inspected) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := d.Dialect.Bind(tables)
	return inspectedStore{store, d.count}, err
}

func (s inspectedStore) Inspect(ctx context.Context, db dialect.DB) (dialect.Inspection, error) {
	defer s.count.Add(1)
	return s.Store.Inspect(ctx, db)
}

func TestTwoSpellings(t *testing.T) {
	t.Parallel()
	s := onFile(t)
	a := s.tenant("a")
	first, second := s.entry("first", "a"), s.entry("second", "a")
	second.DB = s.open()
	var began, ended atomic.Bool
	release := make(chan struct{})
	second.Relay.PublishTimeout = time.Hour
	second.Publisher = relay.PublisherFunc(func(_ context.Context, messages []relay.Message) []error {
		if began.Swap(true) {
			return s.broker.Publish(t.Context(), messages)
		}
		<-release
		ended.Store(true)
		return nil
	})
	first.Relay.Observer = relay.ObserverFunc(func(e relay.Event) {
		if _, ok := e.(relay.Started); ok && !ended.Load() {
			t.Error("both entries serve the outbox, want only one")
		}
	})
	var checks, starts atomic.Int32
	first.Dialect = inspected{first.Dialect, &checks}
	second.Relay.Observer = relay.ObserverFunc(func(e relay.Event) {
		if _, ok := e.(relay.Started); ok {
			starts.Add(1)
		}
	})
	sh, _ := s.run(shop.Config{}, second)
	s.send(a, 0)
	await.True(s.tb, "the publish", began.Load)

	s.must(sh.Update(first, second))
	s.refuses(sh, "second", "the same outbox as first")
	close(release)
	s.serves(sh, "first")
	if err := sh.AwaitEmpty(t.Context()); !errors.Is(err, outbox.ErrNotReady) || !strings.Contains(err.Error(), "--new-identity") {
		t.Errorf("AwaitEmpty = %v, want an error that names the second entry and the remedy", err)
	}

	// After a new identity the entries still share one outbox, whichever notices it first.
	s.must(a.NewIdentity(t.Context()))
	checks.Store(0)
	s.must(sh.Update(first, second)) // makes the shop check the second entry at once
	await.True(s.tb, "a check of the first entry", func() bool { return checks.Load() > 0 })
	s.refuses(sh, "second", "the same outbox as first")
	if n := starts.Load(); n != 1 {
		t.Errorf("the second entry has started %d times, want 1", n)
	}

	s.must(sh.Update(second))
	s.serves(sh, "second")
	s.arrival(s.send(a, 0))
}

func TestCopyIsAnotherOutbox(t *testing.T) {
	t.Parallel()
	s := onFile(t)
	s.tenant("a")
	path := filepath.Join(t.TempDir(), "copy.db")
	s.exec(s.admin, "VACUUM INTO '"+path+"'")
	clone := s.entry("copy", "a")
	clone.DB = s.keep(sqlite.Open(path))
	sh, _ := s.run(shop.Config{}, s.entry("a", "a"), clone)
	s.serves(sh, "a", "copy")
}
