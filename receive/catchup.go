package receive

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/hold"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/internal/operators/reception"
	"github.com/outbox-suite/outbox/internal/operators/selection"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// CatchUpOptions configures [CatchUp].
type CatchUpOptions struct {
	// Since is when the first missing message may have been published. It is required. The consumer's Start takes its place if that is later.
	Since time.Time
	// Again also repairs the keys that have gone on. The consumer gets each from its first missing message to its newest. So it
	// handles the newer ones a second time, under new ids and with the header "replayof".
	Again bool
	// Reorder gives those keys only their missing messages instead, after the newer ones. It excludes Again.
	Reorder bool
	// Refused also brings the messages that the consumer has found oversized, or that its middleware has refused. Discard
	// their dead letters first.
	Refused bool
	// BeforeFirstRun allows messages from before the consumer's first run. Without it, CatchUp fails and stores nothing if it finds one
	// that the consumer lacks: that may never have been meant for it. A consumer with a Start needs no such permission.
	BeforeFirstRun bool
	// DryRun counts, and changes nothing.
	DryRun bool
	// Who and Reason go into the consumer's audit log. Who is required, except in a dry run.
	Who, Reason string
	// MaxPayload is the consumer's Config.MaxPayload.
	MaxPayload int
	// LeftKey, if set, is called for each key that is left alone, with the number of its missing messages.
	LeftKey func(key string, missing int)
	// Note, if set, is called with a sentence that is no doubt, such as that the span has no message of a topic.
	Note func(string)
}

// CatchUpResult says what [CatchUp] has done, or would do.
type CatchUpResult struct {
	// Since is the beginning of the span that was compared.
	Since time.Time
	// Published counts the span's messages in the producer's topics.
	Published int
	// Filled counts the missing messages that were stored, and Repeated the newer ones that follow them again.
	Filled, Repeated int
	// LeftKeys counts the keys that were left alone, because the consumer has newer messages of them. Left counts their missing messages.
	LeftKeys, Left int
	// Gone counts the missing messages that the producer has erased, or has purged meanwhile.
	Gone int
	// Forgotten counts the messages that are older than the consumer's inbox. They may have been handled, so they were not stored.
	Forgotten int
	// Unsettled counts the messages that a relay may have published before it stopped. The next relay publishes them again.
	Unsettled int
	// KeptSince is set if the producer's log lacks a part of the span, or may. The log is whole from this time on.
	KeptSince time.Time

	misnamed string // the doubt about the names of the topics
	filtered string // and that about the producer's row policies
}

// Doubts says why messages may be missing that no catch-up can bring back now. It is empty if there is no such reason.
func (c CatchUpResult) Doubts() (doubts []string) {
	for _, doubt := range []string{c.misnamed, c.filtered} {
		if doubt != "" {
			doubts = append(doubts, doubt)
		}
	}
	if !c.KeptSince.IsZero() {
		doubts = append(doubts, "the producer has kept its messages only since "+c.KeptSince.UTC().Add(time.Second-1).Format(time.RFC3339)+": backfill older ones from its own data")
	}
	count := func(n int, what string) {
		if n > 0 {
			doubts = append(doubts, fmt.Sprintf("%s: %d", what, n))
		}
	}
	count(c.Gone, "messages that the producer has erased or purged")
	count(c.Forgotten, "messages that are older than the consumer's inbox, and may have been handled")
	count(c.Unsettled, "messages that wait for a relay at the producer, and may have been published")
	return doubts
}

// Complete reports whether the consumer has every message of the span now, or would have.
func (c CatchUpResult) Complete() bool { return c.Left == 0 && len(c.Doubts()) == 0 }

// CatchUp stores the messages in a consumer's outbox that a producer has published, and that the consumer lacks. No other
// consumer gets anything. Without Reorder, it never stores a message behind a newer one of its key, unless all the newer ones follow again.
// A consumer with revisions orders its keys itself, so it gets every missing message that has a revision.
//
// The consumer may keep running. Its receivers wait meanwhile, and its backlog may pass its limit. The messages pass no
// [Middleware] and no publisher's. After an error or a kill, call CatchUp again: it stores nothing twice.
//
// The consumer's user needs the roles for operators, relays and consumers.
func CatchUp(ctx context.Context, from Producer, to *outbox.Outbox, opts CatchUpOptions) (result CatchUpResult, err error) {
	if opts.Again && opts.Reorder {
		return result, fmt.Errorf("%s: %w", outbox.ActionCatchUp, &outbox.InvalidError{Field: "reorder", Reason: "excludes again: choose whether the newer messages follow again"})
	}
	r, err := New(to, Config{Producers: []Producer{from}, MaxPayload: opts.MaxPayload, Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		err = r.checkCatchUp(ctx, &from, opts.Since)
	}
	if err != nil {
		return result, fmt.Errorf("%s: %w", outbox.ActionCatchUp, err)
	}
	c := newComparison(r, &from, opts)
	if opts.DryRun {
		err = c.run(ctx, nil)
	} else {
		err = c.runAsOperator(ctx)
	}
	if err == nil {
		err = c.remark(ctx)
	}
	return c.result, err
}

// runAsOperator holds the receivers, runs the comparison, and records that in the audit log.
func (c *comparison) runAsOperator(ctx context.Context) error {
	r := c.r
	operator, err := r.outbox.As(c.opts.Who, c.opts.Reason)
	if err != nil {
		return err
	}
	if err := r.engine.Require(ctx, r.outbox.DB(), engine.Relay, engine.Consumer, engine.Operator); err != nil {
		return r.wrap(outbox.ActionCatchUp, err)
	}
	_, err = selection.RecorderOf(operator)(ctx, outbox.ActionCatchUp, catchUpFlags(c.from, c.opts), func() (int, error) {
		h, err := hold.Take(ctx, r.outbox, nil)
		if err != nil {
			return 0, r.wrap("hold the receivers", err)
		}
		defer h.Release(ctx)
		err = c.run(ctx, h)
		return c.result.Filled + c.result.Repeated, err
	})
	return err
}

// remark tells an operator what suggests a mistake in the command. It may read the whole log, so the receivers must not wait for it.
func (c *comparison) remark(ctx context.Context) error {
	note, misnamed, err := c.census.Judge(ctx, c.log)
	c.result.misnamed, c.result.filtered = misnamed, strings.Join(c.log.Filters, "; ")
	if c.opts.Note != nil && note != "" {
		c.opts.Note(note)
	}
	return c.from.wrap(err)
}

// refuseOlder fails if the plan has messages from before the consumer's first run. To leave them out instead would let their
// keys go on, and a consumer that needs them could no longer get them in order.
func (c *comparison) refuseOlder() error {
	if c.older == 0 {
		return nil
	}
	first := c.firstRun.UTC().Format(time.RFC3339Nano)
	remedy := "give --since " + first
	if !c.result.Since.Before(c.firstRun) {
		remedy = "first let the consumer take what waits at its source"
	}
	return fmt.Errorf("%w: %d of the missing messages are from before the consumer's first run at %s, and may not be meant for it: "+
		"to leave them out, %s; to get them, give --before-first-run or set BeforeFirstRun", outbox.ErrInvalid, c.older, first, remedy)
}

// checkCatchUp fails unless r's outbox is a consumer's. A producer's relay would send the messages to everybody.
func (r *Receiver) checkCatchUp(ctx context.Context, from *Producer, since time.Time) error {
	if since.IsZero() || since.After(time.Now()) {
		return &outbox.InvalidError{Field: "since", Reason: "must be a time in the past, before the first missing message was published"}
	}
	if _, err := r.check(ctx); err != nil {
		return err
	}
	c, err := reception.Open(ctx, r.outbox)
	if err != nil {
		return r.wrap("read the consumer", err)
	}
	if c.Handlers == "" && !hasReceived(c.Reports) {
		return fmt.Errorf("%w: no consumer has run on the outbox %q: check that producer and consumer are not swapped, name the consumer's tables, and start a new consumer once", outbox.ErrInvalid, r.outbox.Tables().Prefix)
	}
	if err := r.checkOther(ctx, from.Outbox); errors.Is(err, errItself) {
		return fmt.Errorf("%w: the producer's outbox is the consumer's own: name the outbox that has sent the messages", outbox.ErrInvalid)
	} else if err != nil {
		return err
	}
	if err := reception.RefuseAsProducer(ctx, from.Outbox); err != nil {
		return from.wrap(err)
	}
	return nil
}

// catchUpFlags formats a catch-up for the audit log.
func catchUpFlags(from *Producer, opts CatchUpOptions) string {
	flags := []string{"--since", opts.Since.UTC().Format(time.RFC3339Nano)}
	for _, topic := range from.Topics {
		flags = append(flags, "--topic", shell.Quote(topic))
	}
	if opts.Again {
		flags = append(flags, "--again")
	}
	if opts.Reorder {
		flags = append(flags, "--reorder")
	}
	if opts.Refused {
		flags = append(flags, "--refused")
	}
	if opts.BeforeFirstRun {
		flags = append(flags, "--before-first-run")
	}
	return fmt.Sprintf("%s (from the outbox %s on %s)", strings.Join(flags, " "), from.Outbox.Tables().Prefix, from.Outbox.Dialect().Name())
}

// run compares the consumer with the producer's log, and stores what it lacks. Without a hold, it only counts.
func (c *comparison) run(ctx context.Context, h *hold.Hold) (err error) {
	defer c.close()
	if c.consumer, err = reception.Open(ctx, c.r.outbox); err != nil {
		return c.r.wrap("read the consumer", err)
	}
	c.consumer.LacksRefused = c.opts.Refused
	if c.log, err = donelog.Open(ctx, engine.Of(c.from.Outbox), c.from.Outbox.DB()); err != nil {
		return c.from.wrap(err)
	}
	if err := c.plan(ctx); err != nil {
		return err
	}
	if err := c.refuseOlder(); err != nil {
		return err
	}
	return c.fill(ctx, h)
}
