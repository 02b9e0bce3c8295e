package receive

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
)

// Memory is an optional interface of a [Sink]. It lets a source compare the broker's position with what the consumer has
// stored, and report what is missing. A receiver's sink implements it. It is safe for concurrent use.
type Memory interface {
	// Past returns what the consumer knows about its use of this source. It does no I/O. Call it before you ask the
	// broker for the position: another instance may create that and catch up in between.
	Past() Past
	// Has reports whether any instance has stored the delivery. It may report false for one from before Past.Recent.
	Has(ctx context.Context, d *Delivery) (bool, error)
	// HasEach is like Has for many deliveries, and takes only a few statements.
	HasEach(ctx context.Context, all []Delivery) ([]bool, error)
	// Instances counts the consumer's running instances. One that has just started may be missing.
	Instances(ctx context.Context) (int, error)
	// Lost mends a loss, or records it until an operator acknowledges it. Call it before you store any later message or move the
	// broker's position, and end Receive if it fails. A mend may take minutes, even if ctx ends; see Config.Producers.
	// Repeating a loss changes nothing.
	Lost(ctx context.Context, loss Loss) error
}

// Past is what a consumer knows about its use of a source. The times are by the clocks of its instances.
type Past struct {
	// Identity tells the consumer's outbox from all others, in 16 letters and digits. It is empty if the outbox has no id.
	Identity string
	// Joined reports whether any instance has ever called [Sink.Waiting], and so has had a position at the broker.
	Joined bool
	// JoinedAt is when that first happened. It is zero if that is unknown.
	JoinedAt time.Time
	// CaughtUp is the last time whose waiting messages the consumer has all taken, by the counts of [Sink.Waiting]
	// or, on Pub/Sub, by the messages' age. It may be zero.
	CaughtUp time.Time
	// Resume is where a group or subscription that has vanished must begin again, unless the source knows its position.
	// Older messages were stored, and the inbox may have forgotten them. It is zero if CaughtUp is.
	Resume time.Time
	// Recent is a time since which every message is meant for this consumer, and stays in its inbox once it is stored.
	// It is not before the consumer's first run with this source.
	Recent time.Time
	// Mends reports whether the consumer names its producers. Lost then fills in what they have published so far, and may leave
	// no notice. So call it only once the broker keeps the consumer's messages again, or set Loss.MayLast.
	Mends bool
}

// A Loss describes messages that the consumer will not get, or may not get.
type Loss struct {
	// ID tells the loss from all others. Instances that notice the same loss should give the same ID.
	ID string
	// Topic names the topic, stream or queue.
	Topic string
	// Messages is the number of messages, or 0 if the broker does not show it.
	Messages int64
	// Since is a time at or before which the broker has accepted the first of the messages. The receiver allows a minute for
	// different clocks. Default: the earliest Past.CaughtUp of all instances, which is right only if the source has not counted past the loss.
	Since time.Time
	// OneTopic says that Topic is one topic of the producers. Otherwise it may have several, as a queue does.
	OneTopic bool
	// Lasting says that the cause goes on, or needs an operator anyway. The receiver then does not try to mend the loss.
	Lasting bool
	// MayLast says that the source cannot see whether the cause has ended. The receiver mends what it can, and records the loss too.
	MayLast bool
	// Recurs says that the source repeats the loss under new IDs while its cause goes on. The receiver records it unless
	// a notice with the same Topic and Reason is open.
	Recurs bool
	// BeforeStart says that the messages are older than the place where a new consumer has begun. No key waits for their revisions.
	BeforeStart bool
	// Purged says that the producer no longer has the messages. The notice then advises a backfill instead of a catch-up.
	Purged bool
	// Reason says what has happened and how to prevent it, without secrets, keys or payloads. The notice adds how to recover.
	Reason string
	// Remedy says what an operator must do to end a cause that goes on. It is the notice's first step, and may be empty.
	Remedy string

	partlyPurged bool   // the producers no longer have some of the messages
	unmended     string // why the receiver has not mended it
	maybeEarlier bool   // Since is only as far back as the receiver can see
	outgoing     bool   // other consumers lack the messages
}

// MemoryOf returns the sink's memory. It looks through wrappers that have a method Unwrap() Sink. If it finds none, the
// result has no past, claims to have every delivery, cannot count instances and ignores losses.
func MemoryOf(sink Sink) Memory {
	switch s := sink.(type) {
	case Memory:
		return s
	case interface{ Unwrap() Sink }:
		return MemoryOf(s.Unwrap())
	default:
		return noMemory{}
	}
}

// withSinkCheck returns a context for a source. The receiver then logs once if the source cannot reach its memory.
func (r *Receiver) withSinkCheck(ctx context.Context) context.Context {
	report := sync.OnceFunc(func() {
		r.log.ErrorContext(ctx, "a wrapper hides the receiver from its source, so lost messages may go unreported",
			"remedy", "use receive.Wrap, or give the sink's wrapper a method Unwrap() receive.Sink")
	})
	return passthrough.WithSinkCheck(ctx, func(seen any) {
		sink, _ := seen.(Sink)
		if _, hidden := MemoryOf(sink).(noMemory); hidden {
			report()
		}
	})
}

type noMemory struct{}

func (noMemory) Past() Past                                   { return Past{} }
func (noMemory) Has(context.Context, *Delivery) (bool, error) { return true, nil }
func (noMemory) Instances(context.Context) (int, error)       { return 0, errors.ErrUnsupported }
func (noMemory) Lost(context.Context, Loss) error             { return nil }

func (noMemory) HasEach(_ context.Context, all []Delivery) ([]bool, error) {
	return slices.Repeat([]bool{true}, len(all)), nil
}
