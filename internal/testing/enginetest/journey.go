package enginetest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/relay"
)

// awkward is text that escapes, arrays and character sets can change. In GBK and SJIS, the last byte of 张 or 市
// takes a following backslash for its own.
const awkward = `张's 市"\n\ é🔑 {a,NULL} $1 ? `

// A journey takes messages from Enqueue to a handler, through a pool whose sessions have an unusual setting.
type journey struct {
	*storetest.Fixture
	ctx      context.Context //nolint:containedctx // it bounds a hang of the whole journey
	box      *outbox.Outbox
	messages []outbox.Message
}

// Journey checks that messages keep their bytes and text on their way through db: from Enqueue through a dead letter
// and a publisher to a consumer's handler. The fixture's own pool must read the same. The fixture must have no tables.
func Journey(f *storetest.Fixture, db *sql.DB) {
	f.Helper()
	ctx, cancel := context.WithTimeout(f.Context(), 2*time.Minute)
	defer cancel()
	j := journey{Fixture: f, ctx: ctx, messages: awkwardMessages()}
	j.box = j.open(db, f.Tables.Prefix)
	f.OK(j.box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := j.box.Enqueue(ctx, tx, j.messages[0]); err != nil {
			return err
		}
		_, err := j.box.Enqueue(ctx, tx, j.messages[1:]...)
		return err
	}))
	j.failAndRequeue()
	j.consume(j.open(db, "consumer"))
	j.findPublished(j.box)
	j.findPublished(j.open(f.DB, f.Tables.Prefix))
}

func awkwardMessages() []outbox.Message {
	var every []byte
	for i := range 256 {
		every = append(every, 0xe0, byte(i))
	}
	var messages []outbox.Message
	for i, payload := range [][]byte{every, every, []byte(awkward), []byte(`\x41`), {}, nil} {
		messages = append(messages, outbox.Message{
			ID: uuid.New(), Topic: awkward, Key: fmt.Sprint(i, awkward), Type: awkward, ContentType: "application/octet-stream",
			Headers: map[string]string{"note": awkward}, Payload: payload,
		})
	}
	messages[3].Key, messages[4].Key, messages[5].Key = "NULL", "", ""
	messages[4].EmptyKey = true
	return messages
}

// open returns a migrated outbox that has passed Check.
func (j journey) open(db *sql.DB, prefix string) *outbox.Outbox {
	j.Helper()
	box, err := outbox.New(db, j.Engine.Dialect, outbox.Config{Schema: j.Tables.Schema, Prefix: prefix, Lanes: j.Tables.Lanes})
	j.OK(err)
	_, err = box.Migrate(j.ctx)
	j.OK(err)
	j.OK(box.Check(j.ctx))
	return box
}

// untilEmpty configures a relay that stops by itself.
func (j journey) untilEmpty() relay.Config {
	return relay.Config{Owner: "é🔑's", UntilEmpty: true, Observer: relay.ObserverFunc(func(e relay.Event) {
		switch e.(type) {
		case relay.Erred, relay.SettleRetried:
			j.Logf("%+v", e)
		}
	})}
}

// drain publishes all messages.
func (j journey) drain(p relay.PublisherFunc) {
	j.Helper()
	r, err := relay.New(j.box, p, j.untilEmpty())
	j.OK(err)
	j.OK(r.Run(j.ctx))
	j.OK(j.ctx.Err())
}

// same checks that a message is one of those that were enqueued.
func (j journey) same(where string, got outbox.Message) {
	got.Headers = map[string]string{"note": got.Headers["note"]} // a receiver adds its own
	for _, want := range j.messages {
		if reflect.DeepEqual(got, want) {
			return
		}
	}
	j.Errorf("%s got a changed message: topic %q, key %q, headers %q, payload %x", where, got.Topic, got.Key, got.Headers, got.Payload)
}

// failAndRequeue makes each message a dead letter, and selects them all by their text.
func (j journey) failAndRequeue() {
	j.Helper()
	j.drain(func(_ context.Context, messages []relay.Message) (errs []error) {
		for _, m := range messages {
			j.same("the publisher", m.Message)
			errs = append(errs, relay.Permanent(errors.New(awkward+"end")))
		}
		return errs
	})
	all := outbox.Filter{Topic: awkward, Type: awkward, Error: awkward}
	dead, err := j.box.Parked(j.ctx, all, 0, 99)
	j.OK(err)
	j.Is("dead letters", len(dead), len(j.messages))
	j.edit(&j.messages[1])
	n, err := j.box.Requeue(j.ctx, all, 99)
	j.OK(err)
	j.Is("requeued", n, len(j.messages)-1)
}

// edit requeues a dead letter with a longer payload, and reads the audit log.
func (j journey) edit(m *outbox.Message) {
	j.Helper()
	operator, err := j.box.As("é🔑's", awkward+"end")
	j.OK(err)
	m.Payload = append([]byte(awkward), m.Payload...)
	j.OK(operator.RequeueEdited(j.ctx, outbox.Edit{ID: m.ID, Payload: m.Payload}))
	entries, err := j.box.Audit(j.ctx, 0, 1)
	j.OK(err)
	j.Is("entries", len(entries), 1)
	j.Is("the operator's reason", entries[0].Why, awkward+"end")
}

// consume publishes each message twice to a consumer, which must handle it once.
func (j journey) consume(box *outbox.Outbox) {
	j.Helper()
	c, err := consumer.New(box, consumer.Config{Name: "consumer", Relay: j.untilEmpty(), Logger: slog.New(slog.DiscardHandler)})
	j.OK(err)
	handled := make(chan struct{}, 2*len(j.messages))
	consumer.Handle(c, outbox.Event[[]byte]{Type: awkward, Codec: raw{}}, func(ctx context.Context, _ *sql.Tx, _ []byte) error {
		j.same("the handler", consumer.Message(ctx).Message)
		handled <- struct{}{}
		return nil
	})
	j.drain(func(ctx context.Context, messages []relay.Message) []error {
		c.Receiver().Publish(ctx, messages)
		return c.Receiver().Publish(ctx, messages)
	})
	j.OK(c.Run(j.ctx))
	j.Is("handled", len(handled), len(j.messages))
}

// findPublished looks up each message as an operator does.
func (j journey) findPublished(box *outbox.Outbox) {
	j.Helper()
	for _, m := range j.messages {
		found, err := box.Find(j.ctx, m.ID)
		j.OK(err)
		j.Is("copies", len(found), 1)
		j.Is("topic, key and type", []string{found[0].Topic, found[0].Key.V, found[0].Type}, []string{m.Topic, m.Key, m.Type})
		j.Is("the time is recent", time.Since(found[0].CreatedAt).Abs() < 20*time.Minute, true)
		content, _, err := box.Content(j.ctx, m.ID, true)
		j.OK(err)
		j.Is("payload", content.Payload, m.Payload)
	}
	_, total, err := box.FindKey(j.ctx, j.messages[0].Key, 9)
	j.OK(err)
	j.Is("messages of a key", total, 1)
}

// raw is a codec that leaves payloads as they are.
type raw struct{}

func (raw) ContentType() string             { return "application/octet-stream" }
func (raw) Encode(p []byte) ([]byte, error) { return p, nil }
func (raw) Decode(p []byte) ([]byte, error) { return p, nil }
