package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/internal/secret"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
)

// A loader turns a shop file into entries that a shop can serve. It is not safe for concurrent use.
type loader struct {
	p     *process
	flags *relayRun // of the process; without --config they describe the only entry
	dry   bool      // only check the file

	stop     context.CancelCauseFunc // called when standard output is closed
	observer relay.Observer          // of all relays
	// attach becomes [shop.Entry.Attach], and also gets the entry's flags, database and publisher.
	attach func(ctx context.Context, m *shop.Member, flags *relayRun, server shopServer, publish string) relay.Observer

	served  []*servedEntry // the entries in use, which the caller sets
	pools   shopPools
	clients []*shopClient
}

// servedEntry is an entry of a shop file with its pool and publisher.
type servedEntry struct {
	shop.Entry
	file    *shopEntry
	client  *shopClient
	publish string // as given
	site    dsnSite
}

// entriesOf returns the entries for package shop.
func entriesOf(list []*servedEntry) (entries []*shop.Entry) {
	for _, e := range list {
		entries = append(entries, &e.Entry)
	}
	return entries
}

// read returns the entries of the shop file, or the one that the flags describe.
func (l *loader) read() ([]*shopEntry, error) {
	if l.flags.config != "" {
		return readShopFile(l.flags.config)
	}
	return []*shopEntry{{name: "default", flags: *l.flags, settings: map[string]shopSetting{
		"dsn": {key: "dsn", value: l.flags.target.dsn}, "publish": {key: "publish", value: l.flags.publish},
	}}}, nil
}

// load reads and checks the entries, and connects to nothing. It reuses the entries, pools
// and publishers that have not changed.
func (l *loader) load() (list []*servedEntry, err error) {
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
			if errs = appendNew(errs, err); len(errs) > maxMistakes {
				break
			}
			continue
		}
		list = append(list, served)
	}
	errs = append(errs, checkOverlaps(list))
	_, err = shop.New(shop.Config{}, entriesOf(list)...)
	if wrong, ok := errors.AsType[*shop.EntryError](err); ok {
		errs = append(errs, list[wrong.Index].file.errorf("%w", err))
	}
	return list, errors.Join(errs...)
}

func (l *loader) loadEntry(e *shopEntry, all []*shopEntry) (*servedEntry, error) {
	server, err := l.pool(e)
	if err != nil {
		return nil, err
	}
	s := &servedEntry{Entry: e.on(server), file: e, site: server.site()}
	s.Relay = e.flags.cfg
	s.nameSchema(all)
	if err := l.connect(s); err != nil {
		return nil, err
	}
	client := s.client
	for _, old := range l.served {
		if old.Name == e.name && old.DB == server.db && old.client == client && old.publish == s.publish && old.Schema == s.Schema &&
			maps.EqualFunc(old.file.settings, e.settings, func(a, b shopSetting) bool { return a.value == b.value }) {
			old.file = e // its lines may have moved
			return old, nil
		}
	}
	s.Lanes, s.Sleep, s.WakeEvery = e.flags.target.lanes, e.flags.sleep, e.flags.wakeEvery
	s.Publisher = client.publisher
	s.Relay.Owner, s.Relay.UntilEmpty, s.Relay.Observer = l.flags.cfg.Owner, false, l.observer
	s.Relay.PublishSize = cmp.Or(s.Relay.PublishSize, client.defaults.PublishSize)
	s.Attach = func(ctx context.Context, m *shop.Member) relay.Observer {
		return l.attach(ctx, m, &e.flags, server, s.publishOf(m.Schema()))
	}
	switch {
	case !e.flags.tail:
	case server.engine.name != "postgres":
		return nil, e.at("tail").errorf("tail needs PostgreSQL: remove it")
	case s.Sleep > 0:
		return nil, e.at("tail").errorf("tail does not work with sleep: remove one")
	case s.isPattern():
		return nil, e.at("tail").errorf("tail does not work with a pattern: name one schema, or use listen")
	}
	if server.engine.name == "mysql" && s.site.server != "" && s.site.schema == "" {
		return nil, e.at("dsn").errorf("dsn names no database: add one that the user may use, even with schema")
	}
	if err := s.Check(); err != nil {
		return nil, e.blame(err).errorf("%w", err)
	}
	return s, nil
}

// pool returns the database of e.
func (l *loader) pool(e *shopEntry) (shopServer, error) {
	if l.pools == nil {
		l.pools = make(shopPools)
	}
	known := len(l.pools)
	s, err := l.pools.open(l.p, e)
	if err != nil || len(l.pools) == known {
		return s, err
	}
	if s.exists() != nil { // wait for the file, and do not create it
		option := "?mode=rw"
		if strings.Contains(s.dsn, "?") {
			option = "&mode=rw"
		}
		if db, err := s.engine.open(s.dsn + option); err == nil {
			_ = s.db.Close()
			s.db, l.pools[s.dsn] = db, db
		}
	}
	s.db.SetMaxOpenConns(cmp.Or(l.flags.connections, 10))
	s.db.SetMaxIdleConns(cmp.Or(l.flags.connections, 10))
	return s, nil
}

// closeUnused closes the pools and publishers that no entry of list uses. Nothing is pending
// in them, so it ignores errors.
func (l *loader) closeUnused(list []*servedEntry) {
	for dsn, db := range l.pools {
		if !slices.ContainsFunc(list, func(e *servedEntry) bool { return e.DB == db }) {
			_ = db.Close()
			delete(l.pools, dsn)
		}
	}
	l.clients = slices.DeleteFunc(l.clients, func(c *shopClient) bool {
		unused := !slices.ContainsFunc(list, func(e *servedEntry) bool { return e.client == c })
		if unused {
			c.close()
		}
		return unused
	})
}

// fingerprint returns the text of the shop file and of the files with its URLs.
func (l *loader) fingerprint() string {
	text, _ := secret.ReadBytes(l.flags.config, maxShopFile) // load reports errors
	for _, e := range l.served {
		dsn, _ := e.file.url(l.p, "dsn")
		publish, _ := e.file.url(l.p, "publish")
		text = fmt.Appendln(text, dsn, publish)
	}
	return string(text)
}
