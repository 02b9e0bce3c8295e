package shopfile

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
)

// A Loader turns a shop file into entries that a shop can serve. It is not safe for concurrent use.
type Loader struct {
	P     *cli.Process
	Flags *relayflags.Flags // the process's flags; without --config they describe the only entry
	dry   bool              // only check the file

	Stop     context.CancelCauseFunc // called when standard output is closed
	Observer relay.Observer          // observes all relays
	Log      *slog.Logger
	// Attach becomes [shop.Entry.Attach], and also gets the entry's flags, database, publisher and login.
	Attach func(ctx context.Context, m *shop.Member, flags *relayflags.Flags, server database.Server, publish string, login *readiness.Login) relay.Observer

	Served  []*Served // the entries in use, which the caller sets
	pools   Pools
	clients []*client
}

// Served is an entry of a shop file with its pool, publisher and source.
type Served struct {
	shop.Entry // its Publisher is nil if the entry has no relay
	Server     database.Server
	Tables     database.Target
	Source     *broker.Source // nil if the entry has no receiver
	Receive    receive.Config

	subscription *broker.Subscription // nil unless its source is an outbox

	file    *Entry
	client  *client // nil if the entry has no relay
	from    string  // the source's URL
	publish string  // the publisher's URL, as given
	site    database.Site
}

// uses reports whether db is the pool of s, or of the outbox that it subscribes to.
func (s *Served) uses(db *sql.DB) bool {
	return s.DB == db || s.subscription != nil && s.subscription.Server.DB == db
}

// EntriesOf returns the entries that have a relay, for package shop.
func EntriesOf(list []*Served) (entries []*shop.Entry) {
	for _, e := range relayed(list) {
		entries = append(entries, &e.Entry)
	}
	return entries
}

func relayed(list []*Served) []*Served {
	return slices.DeleteFunc(slices.Clone(list), func(e *Served) bool { return e.Publisher == nil })
}

// read returns the entries of the shop file, or the one that the flags describe.
func (l *Loader) read() ([]*Entry, error) {
	if l.Flags.ShopFile != "" {
		return Read(l.Flags.ShopFile)
	}
	return []*Entry{{Name: "default", Flags: *l.Flags, settings: map[string]setting{
		"dsn": {key: "dsn", value: l.Flags.Target.DSN}, "publish": {key: "publish", value: l.Flags.Publish},
	}}}, nil
}

// Load reads and checks the entries, and connects to nothing. It reuses the entries, pools
// and publishers that have not changed.
func (l *Loader) Load() (list []*Served, err error) {
	entries, err := l.read()
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, e := range entries {
		served, err := l.loadEntry(e, entries)
		if err == nil {
			err = served.checkSharing(list)
		}
		if err != nil {
			errs = appendNew(errs, err)
			if len(errs) > maxMistakes {
				break
			}
			continue
		}
		list = append(list, served)
	}
	errs = append(errs, checkOverlaps(relayed(list)))
	_, err = shop.New(shop.Config{}, EntriesOf(list)...)
	if wrong, ok := errors.AsType[*shop.EntryError](err); ok {
		errs = append(errs, relayed(list)[wrong.Index].file.errorf("%w", err))
	}
	return list, errors.Join(errs...)
}

func (l *Loader) loadEntry(e *Entry, all []*Entry) (*Served, error) {
	server, err := l.pool(e)
	if err != nil {
		return nil, err
	}
	s := &Served{Entry: e.On(server), Server: server, Tables: e.Flags.Target, file: e, site: server.Site()}
	s.Relay = e.Flags.Relay
	s.nameSchema(all)
	if e.relays() {
		err = l.connect(s)
	}
	if err == nil && e.Receives() {
		s.from, err = e.url(l.P, "from")
	}
	if err == nil && e.Receives() {
		s.subscription, err = l.subscriptionOf(e, s.from, all)
	}
	if err == nil {
		s.Receive = e.Flags.Receive
		s.Receive.Producers, err = l.producersOf(e, all)
	}
	if err != nil {
		return nil, err
	}
	for _, old := range l.Served {
		if old.Name == e.Name && old.DB == server.DB && old.client == s.client && old.publish == s.publish && old.from == s.from && old.subscription.Equal(s.subscription) &&
			old.Schema == s.Schema && old.file.inheritsPublish == e.inheritsPublish && slices.EqualFunc(old.Receive.Producers, s.Receive.Producers, sameProducer) &&
			maps.EqualFunc(old.file.settings, e.settings, func(a, b setting) bool { return a.value == b.value }) {
			old.file = e // its line numbers may have changed
			return old, nil
		}
	}
	if server.Engine.Name == "mysql" && s.site.Server != "" && s.site.Schema == "" {
		return nil, e.at("dsn").errorf("dsn names no database: add one that the user may use, even with schema")
	}
	if e.Receives() {
		err = l.openSource(s)
	}
	if err == nil && e.relays() {
		err = l.addRelay(s)
	}
	return s, err
}

// addRelay completes the entry for package shop, and checks it.
func (l *Loader) addRelay(s *Served) (err error) {
	e, server, client := s.file, s.Server, s.client
	s.Lanes, s.Sleep, s.WakeEvery = e.Flags.Target.Lanes, e.Flags.Sleep, e.Flags.WakeEvery
	origin := broker.Origin{Server: server, Tables: e.Flags.Target, Log: l.Log}
	if l.Flags.ShopFile == "" { // no other outbox is served, and no reload can correct it
		origin.Refused = l.Stop
	}
	s.Publisher, err = broker.From(client.publisher, origin)
	if err != nil {
		return e.at("publish").errorf("%w", err)
	}
	s.Relay.Owner, s.Relay.UntilEmpty, s.Relay.Observer = l.Flags.Relay.Owner, false, l.Observer
	s.Relay.PublishSize = cmp.Or(s.Relay.PublishSize, client.defaults.PublishSize)
	s.Relay.Destination = client.defaults.Destination
	s.Attach = func(ctx context.Context, m *shop.Member) relay.Observer {
		broker.LogDestination(ctx, l.Log, client.defaults.Destination, "outbox", m.Name())
		return l.Attach(ctx, m, &e.Flags, server, s.publishOf(m.Schema()), s.Login())
	}
	switch {
	case !e.Flags.Tail:
	case server.Engine.Name != "postgres":
		return e.at("tail").errorf("tail needs PostgreSQL: remove it")
	case s.Sleep > 0:
		return e.at("tail").errorf("tail does not work with sleep: remove one")
	case s.isPattern():
		return e.at("tail").errorf("tail does not work with a pattern: name one schema, or use listen")
	}
	if err := s.Check(); err != nil {
		return e.blame(err)
	}
	return nil
}

// pool returns the database of e.
func (l *Loader) pool(e *Entry) (s database.Server, _ error) {
	dsn, err := e.url(l.P, "dsn")
	if err != nil {
		return s, err
	}
	if s, err = l.server(dsn); err != nil {
		return s, e.at("dsn").errorf("%w", err)
	}
	return s, nil
}

// server returns the database of a DSN.
func (l *Loader) server(dsn string) (database.Server, error) {
	if l.pools == nil {
		l.pools = make(Pools)
	}
	known := len(l.pools)
	s, err := l.pools.open(dsn)
	if err != nil || len(l.pools) == known {
		return s, err
	}
	if s.Exists() != nil { // wait for the file, and do not create it
		if db, err := s.Engine.OpenExisting(s.DSN); err == nil {
			_ = s.DB.Close()
			s.DB, l.pools[s.DSN] = db, db
		}
	}
	s.DB.SetMaxOpenConns(cmp.Or(l.Flags.Connections, 10))
	s.DB.SetMaxIdleConns(cmp.Or(l.Flags.Connections, 10))
	return s, nil
}

// CloseUnused closes the pools and publishers that no entry of list uses. Nothing is pending
// in them, so it ignores errors.
func (l *Loader) CloseUnused(list []*Served) {
	for dsn, db := range l.pools {
		if !slices.ContainsFunc(list, func(e *Served) bool { return e.uses(db) }) {
			_ = db.Close()
			delete(l.pools, dsn)
		}
	}
	l.clients = slices.DeleteFunc(l.clients, func(c *client) bool {
		unused := !slices.ContainsFunc(list, func(e *Served) bool { return e.client == c })
		if unused {
			c.close()
		}
		return unused
	})
}

// Fingerprint returns the text of the shop file and of the files that hold its URLs.
func (l *Loader) Fingerprint() string {
	text, _ := secret.ReadBytes(l.Flags.ShopFile, maxSize) // Load reports errors
	for _, e := range l.Served {
		dsn, _ := e.file.url(l.P, "dsn")
		publish, _ := e.file.url(l.P, "publish")
		from, _ := e.file.url(l.P, "from")
		text = fmt.Appendln(text, dsn, publish, from)
	}
	return string(text)
}
