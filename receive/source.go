package receive

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/publish/cloudevents"
)

// Source takes messages from a broker. Package sourcetest checks that one keeps these rules:
//
//   - Acknowledge a message only after [Sink.Store] has returned nil for it.
//   - Leave no gaps. Pass a message only together with or after every earlier message of its key, unless that
//     one is known to be stored. A message that another instance holds is not known to be stored.
//   - Drop nothing, not even what looks like garbage.
//   - Report every loss that the broker lets you see, and do not trust its position blindly; see [Memory].
//
// Repeating messages is harmless, even while another instance stores them. So a source needs no fence
// against an instance that has stalled.
//
// To add logs or metrics to a source, use [Wrap]. A wrapper type of your own needs a method Unwrap() Source; see [As].
type Source interface {
	// Receive connects and passes messages to sink until ctx ends or anything fails, Store included. Then it
	// disconnects, so that another instance can take over, and returns the error. It need not retry: the receiver
	// calls it again when that may help. Calls do not overlap.
	Receive(ctx context.Context, sink Sink) error
	// String describes the source in a few words, without secrets. The consumer keeps a [Past] for each description.
	String() string
}

// Starter is an optional interface of a [Source] whose broker keeps old messages, and can find them by time.
type Starter interface {
	// StartingAt returns a source whose group or subscription, if it has to be created, skips the messages
	// from before t. One that exists goes on where it is.
	StartingAt(t time.Time) Source
}

// Unordered is an optional interface of a [Source] that refuses a queue or subscription that does not keep order.
type Unordered interface {
	// AllowUnordered returns a source that reads such a queue too. Use it if order does not matter.
	// A consumer with revisions calls it by itself.
	AllowUnordered() Source
}

// Sink stores what a [Source] takes. It is safe for concurrent use.
// A wrapper of a Sink needs a method Unwrap() Sink, or the source cannot report losses.
type Sink interface {
	// Consumer returns the name that all instances of the consumer share. It is the default name
	// of a group or subscription.
	Consumer() string
	// Store stores the deliveries durably and in order, and skips those that are stored already. It waits
	// while the backlog is at its limit, which may take hours. After an error, any part of the deliveries may be stored,
	// now or later. Store keeps no reference to its argument. A good batch has up to [Batch] deliveries.
	Store(ctx context.Context, deliveries []Delivery) error
	// Waiting reports that the source works, and how many messages the broker still has for the consumer, or -1 if
	// that is unknown. Call it once connected, even on standby, and then about every five seconds.
	//
	// Include the messages that the broker will not deliver yet, as far as it counts them: those that any instance has
	// not acknowledged, delayed ones, and those behind an open transaction. Zero says that the consumer has caught up.
	// A consumer with relay.Config.UntilEmpty relies on the count. If that is always -1, it ends after a minute without messages.
	Waiting(n int64)
	// Warn reports a fault that stops only some messages, such as one missing topic of several. Operators see it as
	// the receiver's failure until Receive returns, or until Warn is called with nil.
	Warn(err error)
}

// Insister is an optional interface of a [Sink]. A receiver's sink implements it. It suits a source whose broker counts
// deliveries, and which therefore keeps its messages while the database fails.
type Insister interface {
	// Insist is like [Sink.Store], but reports a failure itself and tries again. It fails only if ctx ends, or [Middleware] fails.
	Insist(ctx context.Context, deliveries []Delivery) error
}

// Batch is the most messages that a receiver stores in one transaction.
const Batch = 500

// Delivery is a message as a broker has it. The receiver decodes it.
type Delivery struct {
	// Attributes are the CloudEvents attributes among the headers, without their prefix and unescaped.
	// They include the broker's content type, as datacontenttype.
	Attributes []cloudevents.Attribute
	// Headers are all headers, except credentials, under their own names.
	Headers []cloudevents.Attribute
	Body    []byte
	// Topic names the topic, subject, queue or stream. It is the topic of a message that names none.
	Topic string
	// Key is the broker's own ordering key, if it has one.
	Key string
	// ID is the broker's own id of the message or else its position, if it has either. It must be the same
	// at a redelivery, and never be used again in the topic, even if the topic is created anew.
	ID string
	// UniqueID says that the attribute id is a UUID that identifies the event on its own, whatever its source.
	UniqueID bool
	// BodyField is set if the broker's messages have only fields, so that Config.BodyField may choose among Headers. It names
	// the field that Body is. It is "*" if Body is a JSON object of all fields, or is nil because they are not all UTF-8.
	BodyField string

	refused error // the permanent error of a [Middleware]
}
