package shopfile

import (
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

// client is a publisher, shared by the entries with the same URL and source.
type client struct {
	url, source string
	publisher   relay.Publisher
	defaults    relay.Config
	login       readiness.Login
}

// transactionalID returns the transactional id from a Kafka URL, or "". c may be nil.
func (c *client) transactionalID() string {
	if c == nil {
		return ""
	}
	return broker.OptionsOf(c.url).Get("transactional_id")
}

// Login returns the login of the entry's publisher, which it must have. Entries that share a publisher share its login.
func (s *Served) Login() *readiness.Login { return &s.client.login }

func (c *client) close() {
	if closer, ok := c.publisher.(io.Closer); ok {
		_ = closer.Close()
	}
}

// connect gives s its publisher. The parts of source and prefix that depend on the schema go to
// the relay, so that all tenants share one client. So does the source for a database, so that all entries share one pool.
func (l *Loader) connect(s *Served) (err error) {
	e := s.file
	s.publish, err = e.url(l.P, "publish")
	if err != nil {
		return err
	}
	source := e.Flags.Source
	if broker.HasSchemaName(source) || broker.IsDatabase(s.publish) {
		if err := cloudevents.CheckSource(broker.WithSchema(source, "tenant")); err != nil {
			return e.at("source").errorf("%w", err)
		}
		s.Relay.Source, source = source, cloudevents.DefaultSource
	}
	var shared string
	shared, s.Relay.Prefix = broker.CutSchemaPrefix(s.publish)
	if s.Relay.Prefix != "" {
		var trial client // open a trial publisher, since some options cannot be combined with a prefix
		trial.publisher, err = broker.Open(l.P, s.publishOf("tenant"), source, &trial.defaults, l.Log)
		if err != nil {
			return e.at("publish").errorf("%w", err)
		}
		trial.close()
	}
	s.client, err = l.client(e, shared, source)
	return err
}

// publishOf returns the publisher's URL for one schema.
func (s *Served) publishOf(schema string) string {
	if s.Relay.Prefix != "" {
		return broker.WithPrefix(s.publish, broker.WithSchema(broker.OptionsOf(s.publish).Get("prefix"), schema))
	}
	return s.publish
}

// client returns the publisher for a URL and a source.
func (l *Loader) client(e *Entry, url, source string) (_ *client, err error) {
	for _, c := range l.clients {
		if c.url == url && c.source == source {
			return c, nil
		}
	}
	c := &client{url: url, source: source}
	if _, path, _ := strings.Cut(url, ":"); l.dry && broker.System(url) == "file" && path != "" && !broker.HasSchemaName(url) {
		url, err = "discard:", couldBeFile(strings.TrimPrefix(path, "//")) // opening would create it, perhaps for the wrong user
	}
	if err == nil {
		c.publisher, err = broker.Open(l.P, url, c.source, &c.defaults, l.Log)
	}
	if err != nil {
		return nil, e.at("publish").errorf("%w", err)
	}
	c.publisher = broker.StopWhenClosed(c.publisher, l.Stop)
	l.clients = append(l.clients, c)
	return c, nil
}

// couldBeFile fails if no user could create or open a file at path.
func couldBeFile(path string) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return cli.Usagef("file: %s is a folder: name a file", cli.Printable(path))
	}
	if info, err := os.Stat(filepath.Dir(path)); os.IsNotExist(err) || err == nil && !info.IsDir() {
		return cli.Usagef("file: the folder %s does not exist: create it", cli.Printable(filepath.Dir(path)))
	}
	return nil
}
