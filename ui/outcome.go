package ui

import (
	"cmp"
	"context"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/control"
	"github.com/outbox-suite/outbox/internal/reserved"
)

// A consumer's outbox stores its messages as published. The page shows one of these words instead.
const (
	outcomeHandled = "handled"
	outcomeIgnored = "ignored"
	outcomeDone    = "done" // the inbox does not tell
)

// handlers returns the name of the consumer whose handlers serve the outbox, or "" if none is known.
func (p *Page) handlers(ctx context.Context) string {
	controller, ok := dialect.As[dialect.Controller](p.box.Store())
	if !ok {
		return ""
	}
	state, _ := control.Read(ctx, controller, p.box.DB()) // older grants do not allow it
	return state.Handlers.Consumer
}

// nameOutcomes replaces the state published, if the outbox is a consumer's.
func (p *Page) nameOutcomes(ctx context.Context, list []placed) {
	if len(list) == 0 {
		return
	}
	handlers := p.handlers(ctx)
	consumer := cmp.Or(handlers, p.consumer(ctx).Name)
	for i, m := range list {
		if consumer != "" && m.State == outbox.Published {
			list[i].State = p.outcome(ctx, m.ID, consumer, handlers != "")
		}
	}
}

// outcome asks the inbox what a consumer did with a message. A handler leaves a record there. An ignored
// message has only its receipt, but so has one that a relay without handlers has passed on.
func (p *Page) outcome(ctx context.Context, id uuid.UUID, consumer string, hasHandlers bool) string {
	handled, err := p.box.Store().Recorded(ctx, p.box.DB(), consumer, id.String())
	if handled {
		return outcomeHandled
	}
	if err != nil || !hasHandlers {
		return outcomeDone
	}
	received, _ := p.box.Store().Recorded(ctx, p.box.DB(), reserved.Receipts, id.String()) // false after an error
	if received {
		return outcomeIgnored
	}
	return outcomeDone
}
