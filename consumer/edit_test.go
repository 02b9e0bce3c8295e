package consumer_test

import (
	"errors"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/relay"
)

func (f *fixture) edit(m outbox.Message, payload string) {
	f.t.Helper()
	operator, err := f.Outbox().As("ann", "not a number")
	f.must(err)
	f.must(operator.RequeueEdited(f.t.Context(), outbox.Edit{ID: m.ID, Payload: []byte(payload)}))
}

func TestEditedMessageIsHandledOnceInItsPlace(t *testing.T) {
	for _, revisions := range []bool{false, true} {
		f := newFixture(t, consumer.Config{Revisions: revisions})
		f.fault = func(m relay.Message) error {
			if m.Headers[outbox.HeaderEdited] == "1" {
				return consumer.Permanent(errors.New("still wrong"))
			}
			return nil
		}
		messages := steps("k", 1, 2, 3)
		messages[1].Payload = []byte(`"two"`)
		f.deliver("does not decode", messages...)
		f.edit(messages[1], "21")
		f.deliver("still wrong")
		f.want("k", "1")
		f.edit(messages[1], "22")
		f.deliver("")
		f.deliver("", messages...) // the broker repeats the originals
		f.want("k", "1 22 3")
	}
}

// A revision that came early dies in place of the bad one, which is held behind it.
func TestEditBehindAnEarlyRevision(t *testing.T) {
	f := newFixture(t, consumer.Config{Revisions: true})
	messages := steps("k", 1, 3, 2, 4)
	messages[2].Payload = []byte(`"two"`)
	f.deliver("revision 2, message", messages...)
	f.discard(messages[1])
	f.deliver("does not decode")
	_, err := f.Outbox().Replay(t.Context(), outbox.Filter{States: []string{outbox.Discarded}}, 0)
	f.must(err)
	f.deliver("does not decode")
	f.edit(messages[2], "22")
	f.requeue()
	f.deliver("")
	f.want("k", "1 22 3 4")
}
