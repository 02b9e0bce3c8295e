package shopfile

import (
	"cmp"
	"log/slog"
	"net"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/schemaglob"
)

// none is the value of publish or from that turns the relay or the receiver off.
const none = "none"

// Receives reports whether the entry has a source.
func (e *Entry) Receives() bool {
	s := e.settings["from"]
	return s.key != "" && !s.isNone()
}

// relays reports whether the entry should have a publisher.
func (e *Entry) relays() bool {
	s := e.settings["publish"]
	return !s.isNone() && (s.key != "" || !e.Receives())
}

func (s setting) isNone() bool {
	return s.path != "" && s.value == none && (s.key == "publish" || s.key == "from")
}

// openSource gives s its source, or refuses settings that a receiver cannot work with.
func (l *Loader) openSource(s *Served) (err error) {
	e := s.file
	if s.subscription != nil {
		s.Source, err = s.subscription.Open()
	} else {
		s.Source, err = broker.OpenSource(l.P, s.from, cmp.Or(l.Log, slog.Default()).With("outbox", e.Name))
	}
	if err != nil {
		return e.at("from").errorf("%w", err)
	}
	switch {
	case s.subscription.Is(s.Server.DSN, s.Tables):
		return e.at("from").errorf("%w", broker.ErrOwnSource)
	case s.isPattern() && !s.mayBeName():
		return e.at("from").errorf("from does not work with a pattern, since each message goes to one outbox: name one schema")
	case e.Flags.Sleep > 0:
		return e.at("sleep").errorf("sleep does not work with from, since a receiver keeps the database awake: give %s sleep: 0", e.Name)
	case e.inheritsPublish && e.relays():
		return e.at("from").errorf("%s would pass what it receives to the publisher of the defaults: give it its own publish, or publish: none", e.Name)
	case s.Source.NeedsName() && e.Flags.Consumer() == "":
		return e.at("from").errorf("the consumer has no name, so it could split the messages with another: give it a name or a prefix, as in name: %s", e.Name)
	}
	if _, given := e.settings["inbox-retention"]; !given {
		s.Relay.InboxRetention = control.StoredInboxRetention
	}
	if err := s.Server.CheckReceiver(s.Tables, s.Receive); err != nil {
		return e.blame(err)
	}
	return nil
}

// checkSources refuses two entries whose sources would take messages from each other.
func (s *Served) checkSources(other *Served) error {
	switch {
	case s.Source == nil || other.Source == nil:
	case s.Source.Shares(s.file.Flags.Consumer(), other.Source, other.file.Flags.Consumer()):
		if s.subscription != nil {
			return s.file.at("from").errorf("%s and %s subscribe to one outbox under one name, so its purge could not wait for both: give each its own name", other.Name, s.Name)
		}
		return s.file.at("from").errorf("%s and %s would each get only some messages, because they share a group, durable or queue: give each its own name", other.Name, s.Name)
	case s.Source.Endpoint != nil && other.Source.Endpoint != nil && sameAddress(s.Source.Endpoint.Address, other.Source.Endpoint.Address):
		return s.file.at("from").errorf("%s and %s listen on one address: give each its own port", other.Name, s.Name)
	}
	return nil
}

// sameAddress reports whether a listener on a would keep another off b.
func sameAddress(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	all := func(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
	return portA == portB && portA != "0" && (hostA == hostB || all(hostA) || all(hostB))
}

// checkLeftAlone refuses another entry that covers the tables of s, if s has no relay. The shop does not
// know s, so the other's relay would publish a consumer's messages.
func (s *Served) checkLeftAlone(other *Served) error {
	if s.Publisher != nil || !s.samePrefix(other) || s.DB != other.DB && (s.site.Server == "" || s.site.Server != other.site.Server) {
		return nil
	}
	mine, theirs := s.folded(), other.folded()
	covers := s.stated() == other.stated() && (s.DB == other.DB || s.stated() != "")
	switch {
	case covers || other.Publisher == nil || !other.isPattern():
	case s.isPattern():
		example, _ := schemaglob.Example([]string{mine, theirs}, nil)
		covers = example != "" && !schemaglob.Narrower(theirs, mine)
	default:
		covers = schemaglob.Match(theirs, mine)
	}
	if covers {
		return s.file.errorf("%s has no publisher, but %s covers its tables with prefix %q: give it another prefix or schema, or make them one entry",
			s.Name, other.Name, cmp.Or(s.Prefix, outbox.DefaultPrefix))
	}
	return nil
}
