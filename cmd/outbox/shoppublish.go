package main

import (
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/shop"
)

// shopClient is a publisher, shared by the entries with the same URL and source.
type shopClient struct {
	url, source string
	publisher   relay.Publisher
	defaults    relay.Config
	probed      bool
}

// transactionalID returns Kafka's option of that name, or "".
func (c *shopClient) transactionalID() string { return optionsOf(c.url).Get("transactional_id") }

// unprobed returns the entry's publisher if it can probe its broker, once for all entries that
// share it. Otherwise it returns nil.
func (s *servedEntry) unprobed() (prober relay.Prober) {
	if !s.client.probed {
		prober, _ = s.Publisher.(relay.Prober)
	}
	s.client.probed = true
	return prober
}

func (c *shopClient) close() {
	if closer, ok := c.publisher.(io.Closer); ok {
		_ = closer.Close()
	}
}

// connect gives s its publisher. The parts of source and prefix that depend on the schema go to
// the relay, so that all tenants share one client.
func (l *loader) connect(s *servedEntry) (err error) {
	e := s.file
	if s.publish, err = e.url(l.p, "publish"); err != nil {
		return err
	}
	source := e.flags.source
	if hasSchemaName(source) {
		if err := cloudevents.CheckSource(withSchema(source, "tenant")); err != nil {
			return e.at("source").errorf("%w", err)
		}
		s.Relay.Source, source = source, cloudevents.DefaultSource
	}
	var shared string
	if shared, s.Relay.Prefix = cutSchemaPrefix(s.publish); s.Relay.Prefix != "" {
		var trial shopClient // some options exclude any prefix
		if trial.publisher, err = openPublisher(l.p, s.publishOf("tenant"), source, &trial.defaults); err != nil {
			return e.at("publish").errorf("%w", err)
		}
		trial.close()
	}
	s.client, err = l.client(e, shared, source)
	return err
}

func withSchema(text, schema string) string { return strings.ReplaceAll(text, shop.SchemaName, schema) }

// cutSchemaPrefix cuts the option prefix of a broker's URL before the schema's name. It returns
// the URL with the first part, and the second part.
func cutSchemaPrefix(publish string) (shared, rest string) {
	if prefix := optionsOf(publish)["prefix"]; len(prefix) == 1 && hasSchemaName(prefix[0]) {
		i := strings.Index(prefix[0], shop.SchemaName)
		return withPrefix(publish, prefix[0][:i]), prefix[0][i:]
	}
	return publish, ""
}

// publishOf returns the publisher's URL for one schema.
func (s *servedEntry) publishOf(schema string) string {
	if s.Relay.Prefix != "" {
		return withPrefix(s.publish, withSchema(optionsOf(s.publish).Get("prefix"), schema))
	}
	return s.publish
}

// withPrefix replaces the option prefix of a broker's URL.
func withPrefix(publish, prefix string) string {
	base, _, _ := strings.Cut(publish, "?")
	options := optionsOf(publish)
	if options.Del("prefix"); prefix != "" {
		options.Set("prefix", prefix)
	}
	// openPublisher must still see the placeholder in other options.
	return base + "?" + strings.ReplaceAll(options.Encode(), url.QueryEscape(shop.SchemaName), shop.SchemaName)
}

// client returns the publisher for a URL and a source.
func (l *loader) client(e *shopEntry, url, source string) (_ *shopClient, err error) {
	for _, c := range l.clients {
		if c.url == url && c.source == source {
			return c, nil
		}
	}
	c := &shopClient{url: url, source: source}
	if _, path, _ := strings.Cut(url, ":"); l.dry && system(url) == "file" && path != "" && !hasSchemaName(url) {
		url, err = "discard:", couldBeFile(strings.TrimPrefix(path, "//")) // opening would create it, perhaps for the wrong user
	}
	if err == nil {
		c.publisher, err = openPublisher(l.p, url, c.source, &c.defaults)
	}
	if err != nil {
		return nil, e.at("publish").errorf("%w", err)
	}
	c.publisher = stopWhenClosed(c.publisher, l.stop)
	l.clients = append(l.clients, c)
	return c, nil
}

// couldBeFile fails if no user could create or open a file at path.
func couldBeFile(path string) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return usagef("file: %s is a folder: name a file", printable(path))
	}
	if info, err := os.Stat(filepath.Dir(path)); os.IsNotExist(err) || err == nil && !info.IsDir() {
		return usagef("file: the folder %s does not exist: create it", printable(filepath.Dir(path)))
	}
	return nil
}
