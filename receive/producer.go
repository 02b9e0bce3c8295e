package receive

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

// A Producer is an outbox whose messages a consumer gets.
type Producer struct {
	// Outbox is only read, so its user needs no more than the reader's role of `outbox schema --grants`.
	Outbox *outbox.Outbox
	// Topics are the topics that the consumer gets, as the producer enqueues them. At least one is required.
	Topics []string
	// TopicPrefix and Source are those of the producer's relay, if it sets them. Messages from its log then look as they do from the broker.
	TopicPrefix, Source string
}

func (p *Producer) check() error {
	switch {
	case p.Outbox == nil:
		return errors.New("a producer's Outbox is required")
	case len(p.Topics) == 0 || slices.Contains(p.Topics, ""):
		return errors.New("a producer's Topics must name each topic that the consumer gets from it")
	}
	return nil
}

// sends reports whether the consumer gets a topic from p, by the producer's name for it or by the broker's.
func (p *Producer) sends(topic string) bool {
	return slices.ContainsFunc(p.Topics, func(own string) bool { return own == topic || p.TopicPrefix+own == topic })
}

// event returns a row of p's log as its relay would deliver it. It reports false for a row that no relay can publish.
func (p *Producer) event(row *dialect.Row) (event, bool) {
	m := relay.Message{
		Message: outbox.Message{
			ID: row.ID, Topic: row.Topic, Key: row.Key.V, EmptyKey: row.Key.Valid && row.Key.V == "", Type: row.Type,
			ContentType: row.ContentType, Payload: row.Payload, Revision: row.Revision,
		},
		Seq: row.Seq, Lane: row.Lane, CreatedAt: row.CreatedAt, Source: cmp.Or(p.Source, cloudevents.DefaultSource),
	}
	err := json.Unmarshal([]byte(row.Headers), &m.Headers)
	frozen.DropReplayedExpiry(row.Replay, m.Headers)
	return event{Message: m, place: p.TopicPrefix + row.Topic}, err == nil
}

// wrap says that an error comes from p's database, unless it names its operation already.
func (p *Producer) wrap(err error) error {
	if _, wrapped := errors.AsType[*outbox.Error](err); wrapped || err == nil || errors.Is(err, outbox.ErrInvalid) {
		return err
	}
	d := p.Outbox.Dialect()
	return &outbox.Error{Op: readLog, Engine: d.Name(), Class: d.Classify(err), Err: err}
}

// readLog names the operation in errors.
const readLog = "read the producer's log"
