package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/internal/handling"
)

// Settings are a handler's limits. A zero field takes its value from Config.Handlers, or else from the relay's
// Config, or else has the default.
type Settings struct {
	// Timeout bounds one run of the handler, with its transaction. The calls of a shared transaction have one Timeout
	// together. A handler that ignores its context is rolled back, but keeps running beside its retry. Default: 10s.
	Timeout time.Duration
	// MaxAttempts is the number of failures that makes a message a dead letter. Default: 20.
	MaxAttempts int
	// RetryMin and RetryMax shape the exponential backoff after a failure. The delay is random, below a ceiling that
	// doubles from one to the other. Defaults: 1s, 5m.
	RetryMin, RetryMax time.Duration
	// Concurrency is the most runs of this handler at a time, in each instance. Default: no limit of its own;
	// see Config.Concurrency.
	Concurrency int
	// BatchSize is the most messages that a batch handler gets, or that share a transaction. A batch comes from one lane, and is
	// no larger than what the relay reads from it; see relay.Config.Batch. A rate limit on the type can make batches smaller.
	// Default: 100, or 32 for a shared transaction.
	BatchSize int
	// BatchWait is how long a message waits for others to fill its batch. If newer messages of the same keys fill it,
	// the batch starts within a second plus one poll. Default: 25ms.
	BatchWait time.Duration
	// ShareTx lets a handler of single messages handle several in one transaction during a backlog. The messages then
	// share their locks, and one's failure repeats the others' outside calls. Your own [Begin] also needs
	// [AllowShareTx]. A BatchSize of 1 turns sharing off for one type. Default: false.
	ShareTx bool
}

const (
	defaultBatchSize = 100
	defaultShareSize = 32
	defaultBatchWait = 25 * time.Millisecond
)

// check reports the invalid fields. Its errors call s by the given path.
func (s Settings) check(path string) error {
	var errs []error
	for name, d := range map[string]time.Duration{"Timeout": s.Timeout, "RetryMin": s.RetryMin, "RetryMax": s.RetryMax, "BatchWait": s.BatchWait} {
		if d != 0 && d < time.Millisecond {
			errs = append(errs, fmt.Errorf("%s.%s must be at least 1ms, got %v", path, name, d))
		}
	}
	for name, n := range map[string]int{"MaxAttempts": s.MaxAttempts, "Concurrency": s.Concurrency, "BatchSize": s.BatchSize} {
		if n < 0 {
			errs = append(errs, fmt.Errorf("%s.%s must be positive, got %d", path, name, n))
		}
	}
	if s.RetryMax > 0 && s.RetryMax < s.RetryMin {
		errs = append(errs, fmt.Errorf("%s.RetryMax must be at least RetryMin (%v), got %v", path, s.RetryMin, s.RetryMax))
	}
	slices.SortFunc(errs, func(a, b error) int { return cmp.Compare(a.Error(), b.Error()) })
	return errors.Join(errs...)
}

// or fills the zero fields of s from d. Where the two bounds of the delay would cross, that of s wins.
func (s Settings) or(d Settings) Settings {
	if s.RetryMax > 0 {
		d.RetryMin = min(d.RetryMin, s.RetryMax)
	}
	if d.RetryMax > 0 {
		d.RetryMax = max(d.RetryMax, s.RetryMin)
	}
	return Settings{
		Timeout:     cmp.Or(s.Timeout, d.Timeout),
		MaxAttempts: cmp.Or(s.MaxAttempts, d.MaxAttempts),
		RetryMin:    cmp.Or(s.RetryMin, d.RetryMin),
		RetryMax:    cmp.Or(s.RetryMax, d.RetryMax),
		Concurrency: cmp.Or(s.Concurrency, d.Concurrency),
		BatchSize:   cmp.Or(s.BatchSize, d.BatchSize),
		BatchWait:   cmp.Or(s.BatchWait, d.BatchWait),
		ShareTx:     s.ShareTx || d.ShareTx,
	}
}

// Configure replaces the settings of a type. They cover all its handlers together, also those that are added later.
// It panics if the type has no handler yet, or if a setting is invalid.
//
//	billing.Configure(OrderPlaced.Type, consumer.Settings{Timeout: time.Minute, Concurrency: 4})
func (c *Consumer) Configure(messageType string, s Settings) {
	c.beforeStart("Configure")
	h := c.handlers[messageType]
	err := s.check("Settings")
	switch {
	case h == nil:
		err = errors.New("it has no handler: call Handle first")
	case h.withoutTx && (s.ShareTx || s.BatchSize > 1 || s.BatchWait != 0):
		err = errors.New("its handler has no transaction, and takes one message at a time: leave out ShareTx, BatchSize and BatchWait, and raise Concurrency instead")
	case h.batches, h.withoutTx:
	case s.BatchWait != 0:
		err = errors.New("its handler takes one message at a time: use HandleBatch, or leave out BatchWait")
	case s.BatchSize != 0 && !s.or(c.cfg.Handlers).ShareTx:
		err = errors.New("its handler takes one message at a time: use HandleBatch, set ShareTx, or leave out BatchSize")
	}
	if err != nil {
		panic(fmt.Sprintf("consumer: configure type %q: %v", messageType, err))
	}
	h.settings = s
	c.deriveRules()
}

// deriveRules turns the settings of all handlers into rules for the relay.
func (c *Consumer) deriveRules() {
	all := append(slices.Collect(maps.Values(c.handlers)), &c.skipped, &c.others)
	var longest time.Duration
	for _, h := range all {
		s := h.settings.or(c.cfg.Handlers)
		h.timeout = s.Timeout
		longest = max(longest, s.Timeout)
		h.rules = c.rulesOf(h, s)
	}
	c.identity.Timeout = longest
	c.skipped.rules.Ignored = true
	if slices.ContainsFunc(all, func(h *handler) bool { return h.rules.Batch > 1 }) { // otherwise middleware must not nest
		c.skipped.rules.Batch = defaultBatchSize
	}
	if !c.cfg.Revisions || longest == 0 {
		return
	}
	// A call may first handle earlier revisions of any type, so it gets the longest timeout.
	fallback := cmp.Or(c.cfg.Handlers.Timeout, c.cfg.Relay.PublishTimeout, handling.DefaultTimeout)
	for _, h := range all {
		h.timeout = cmp.Or(h.timeout, fallback)
		h.rules.Timeout = max(longest, fallback)
	}
}

// rulesOf returns the rules of a handler that has the settings s.
func (c *Consumer) rulesOf(h *handler, s Settings) handling.Rules {
	r := handling.Rules{
		Timeout: s.Timeout, MaxAttempts: s.MaxAttempts, RetryMin: s.RetryMin, RetryMax: s.RetryMax, Calls: s.Concurrency,
		Inbox: &c.records, Consumer: c.identity, Registered: h.run != nil,
		Enter: func(ctx context.Context) (func(), error) { return c.budget.enter(ctx, h, c.notes.log) },
	}
	switch {
	case h.withoutTx:
		r.WithoutTx = true
		r.Enter = nil
	case h.batches:
		r.Batch = cmp.Or(s.BatchSize, defaultBatchSize)
		r.Wait = cmp.Or(s.BatchWait, defaultBatchWait)
	case r.Registered && s.ShareTx && c.mayShare(h):
		r.Batch = cmp.Or(s.BatchSize, defaultShareSize)
		r.Shares = true
	}
	return r
}
