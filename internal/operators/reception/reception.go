// Package reception says what a consumer has received, to someone who compares that with a producer's log. It only reads.
//
// fates.go says what has become of those messages, and sources.go how far the receivers have read. reach.go sums that up for a consumer that has started late.
// handover.go says when a subscriber may leave for a broker.
package reception

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// A Consumer is a consumer's outbox, for the length of one command.
type Consumer struct {
	// Handlers names the consumer whose handlers serve the outbox, if any.
	Handlers string
	// Reports are those of its receivers.
	Reports []outbox.ReceiverState
	// LacksRefused makes [Consumer.Has] ignore the dead letter of a message that a receiver has refused.
	LacksRefused bool

	box    *outbox.Outbox
	engine *engine.Engine
	tables *sqlrepair.Tables
	names  []string // under which the inbox may have a message
	size   batchsize.Size
	ranges rest
}

// Open reads the consumer's names and reports.
func Open(ctx context.Context, o *outbox.Outbox) (*Consumer, error) {
	e := engine.Of(o)
	reports, err := o.Receivers(ctx)
	if err != nil {
		return nil, err
	}
	state, err := control.Read(ctx, e.Store, o.DB())
	if err != nil {
		return nil, err
	}
	c := &Consumer{Handlers: state.Handlers.Consumer, Reports: reports, box: o, engine: e, tables: sqlrepair.New(e.SQL(), o.DB())}
	c.addNames(frozen.ConsumerNames(o.Tables().Prefix, c.Handlers)...)
	for i := range reports {
		c.addNames(reports[i].Consumer)
	}
	return c, nil
}

// RefuseAsProducer returns an error if handlers serve an outbox. Its done table then has what one consumer has got, which
// says nothing about what was published.
func RefuseAsProducer(ctx context.Context, o *outbox.Outbox) error {
	state, err := control.Read(ctx, engine.Of(o).Store, o.DB())
	if name := state.Handlers.Consumer; err == nil && name != "" {
		return fmt.Errorf("%w: the producer's outbox belongs to the consumer %q, and publishes nothing: name the outbox that has sent the messages", outbox.ErrInvalid, name)
	}
	return err
}

func (c *Consumer) addNames(names ...string) {
	for _, name := range names {
		if name != "" && !slices.Contains(c.names, name) {
			c.names = append(c.names, name)
		}
	}
}

// Start returns the time before which the consumer wants no messages, or zero.
func (c *Consumer) Start() (start time.Time) {
	newest := time.Duration(-1)
	for i := range c.Reports {
		if s := &c.Reports[i]; s.Source != "" && (newest < 0 || s.Seen < newest) {
			newest, start = s.Seen, s.Start
		}
	}
	return start
}

// FirstRun returns when the consumer first read from a source. What the broker had dropped by then, or had no queue for, was
// never on its way. It is zero if that is unknown, or if the consumer has a start, which says what it wants.
func (c *Consumer) FirstRun(ctx context.Context) (first time.Time, _ error) {
	for i := range c.Reports {
		s := &c.Reports[i]
		if s.Since.IsZero() || s.Source == "" || !s.Start.IsZero() {
			return time.Time{}, nil
		}
		if first.IsZero() || s.Since.Before(first) {
			first = s.Since
		}
	}
	oldest, err := c.tables.OldestRecord(ctx) // the reports of an earlier source do not stay
	if at := time.UnixMicro(oldest.V); oldest.Valid && at.Before(first) {
		first = at
	}
	return first, err
}

// Has reports which of the messages the consumer has stored, now or earlier.
func (c *Consumer) Has(ctx context.Context, ids [][16]byte) (map[[16]byte]bool, error) {
	has := make(map[[16]byte]bool, len(ids))
	left := slices.Clone(ids)
	search := func(name string, storedAs func([16]byte) uuid.UUID) error {
		asked := make([]uuid.UUID, len(left))
		for i, id := range left {
			asked[i] = storedAs(id)
		}
		recorded, err := c.Recorded(ctx, name, asked)
		for i, id := range left {
			has[id] = recorded[asked[i]]
		}
		left = slices.DeleteFunc(left, func(id [16]byte) bool { return has[id] })
		return err
	}
	for _, name := range c.names {
		if err := search(name, func(id [16]byte) uuid.UUID { return id }); err != nil {
			return nil, err
		}
	}
	if c.LacksRefused {
		return has, nil
	}
	return has, search(frozen.Receipts, DeadID)
}

// DeadID returns the id under which a receiver keeps a message that it has refused, such as an oversized one.
func DeadID(id [16]byte) uuid.UUID { return uuid.NewSHA1(id, nil) }

// youngest is the age up to which no inbox is purged, with an hour to spare for clocks.
const youngest = 7*24*time.Hour - time.Hour

// Memory returns the age up to which the inbox has the id of every message that the consumer has stored.
func (c *Consumer) Memory(ctx context.Context) (time.Duration, error) {
	oldest, err := c.tables.OldestRecord(ctx)
	if err != nil || !oldest.Valid {
		return youngest, err
	}
	now, err := c.tables.Now(ctx)
	return max(youngest, time.Duration(now-oldest.V)*time.Microsecond-time.Hour), err
}

// UsesRevisions reports whether the consumer has handled messages by their revision.
func (c *Consumer) UsesRevisions(ctx context.Context) (bool, error) {
	if c.engine.Reviser == nil { // it has no such table
		return false, nil
	}
	return c.tables.HasProgress(ctx)
}
