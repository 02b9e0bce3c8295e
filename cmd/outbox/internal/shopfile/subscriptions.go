package shopfile

import (
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// subscriptionOf returns the outbox that the source of e reads, or nil for another kind of source. It connects to nothing.
func (l *Loader) subscriptionOf(e *Entry, from string, all []*Entry) (*broker.Subscription, error) {
	if name, options, ok := e.namedSource(); ok {
		return l.subscriptionTo(e, name, options, all)
	}
	if !broker.IsSubscription(from) || broker.HasSchemaName(from) { // opening the source refuses the placeholder
		return nil, nil //nolint:nilnil // there is none
	}
	s, err := broker.ParseSubscription(from)
	if err == nil {
		s.Server, err = l.server(s.Server.DSN)
	}
	if err != nil {
		return nil, e.at("from").errorf("%w", err)
	}
	return s, nil
}

// SubscribesTo reports whether the entry's source names that outbox of the file.
func (e *Entry) SubscribesTo(producer string) bool {
	name, _, ok := e.namedSource()
	return ok && name == producer
}

// namedSource splits a from that names another outbox of the file. A variable or a file holds a secret, and never a name.
func (e *Entry) namedSource() (name, options string, ok bool) {
	s := e.settings["from"]
	name, options, _ = strings.Cut(s.value, "#")
	entry, _, _ := strings.Cut(name, "/")
	return name, options, s.key == "from" && !s.isNone() && IsName(entry) && !broker.IsSubscription(s.value)
}

func (l *Loader) subscriptionTo(e *Entry, name, options string, all []*Entry) (*broker.Subscription, error) {
	at := e.at("from")
	producer, err := l.outboxNamed(at, name, e, all)
	if err != nil {
		return nil, err
	}
	if producer.entry.Receives() {
		return nil, at.errorf("%s is a consumer, and can have no subscribers: name the outbox that sends the messages", producer.entry.Name)
	}
	s, err := broker.ParseSubscriptionTo(name, options)
	if err != nil {
		return nil, at.errorf("%w", err)
	}
	s.Server, s.Tables, s.Flags = producer.server, producer.tables, shell.InShop(e.path, name)
	s.Tables.InShop = true
	_, s.Source, err = producer.entry.Publishes(l.P, s.Tables.Schema)
	return s, err
}

// keepsAwake reports whether the receiver of s polls the database of other.
func (s *Served) keepsAwake(other *Served) bool {
	return s.Source != nil && s.uses(other.DB)
}
