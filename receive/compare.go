package receive

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/internal/operators/keyorder"
	"github.com/outbox-suite/outbox/internal/operators/reception"
	"github.com/outbox-suite/outbox/internal/operators/spool"
)

// A comparison finds out what a consumer lacks of a producer's log, and in which order it may get that. It keeps the
// affected keys in memory, and all else in temporary files.
type comparison struct {
	r        *Receiver
	from     *Producer
	log      *donelog.Log
	consumer *reception.Consumer
	opts     CatchUpOptions
	result   CatchUpResult
	census   *donelog.Census

	revisions bool
	forgotten int64 // the inbox may lack the messages before this time
	unkept    int64 // see [donelog.Horizon]

	firstRun time.Time // see [reception.Consumer.FirstRun]; zero if older messages are allowed
	older    int       // the missing messages from before it

	keyed    *spool.Spool[logged] // by key, and in each key's order
	affected map[string]bool      // the keys that lack a message of the span
	steps    *spool.Spool[step]
}

// A logged is a message with a key that the producer has, in any topic and state.
type logged struct {
	Key      string
	Seq      int64
	ID       [16]byte
	Need     need
	Revision bool
	Older    bool // than the consumer's first run
}

// A need says whether the consumer must get a message. Of two that one message has, the lower counts.
type need int8

const (
	missing need = iota // it was published in the span, and the consumer lacks it
	early               // the same before the span, so it may still be on its way
	unneeded
)

// A step is a message to store. Steps go in the order of First, and then of Seq.
type step struct {
	// First is the step's own Seq, or in a run that of the key's first missing message.
	First, Seq int64
	ID         [16]byte
	// Run is set for the steps of a key that is handled again. They commit together, or a kill would leave the key in an old state.
	Run    bool
	Repeat bool
	Key    string // of a run
}

func newComparison(r *Receiver, from *Producer, opts CatchUpOptions) *comparison {
	return &comparison{
		r: r, from: from, opts: opts, census: donelog.NewCensus(from.Topics, from.TopicPrefix), affected: make(map[string]bool),
		keyed: spool.New(func(a, b logged) int {
			return cmp.Or(strings.Compare(a.Key, b.Key), cmp.Compare(a.Seq, b.Seq), slices.Compare(a.ID[:], b.ID[:]), cmp.Compare(a.Need, b.Need))
		}),
		steps: spool.New(func(a, b step) int {
			return cmp.Or(cmp.Compare(a.First, b.First), strings.Compare(a.Key, b.Key), cmp.Compare(a.Seq, b.Seq), slices.Compare(a.ID[:], b.ID[:]))
		}),
	}
}

func (c *comparison) close() {
	_, _ = c.keyed.Close(), c.steps.Close() // the files have no names
}

// plan fills c.steps.
func (c *comparison) plan(ctx context.Context) error {
	start := c.consumer.Start()
	c.result.Since = latest(c.opts.Since, start)
	since := c.log.From(c.result.Since)
	if err := c.learn(ctx); err != nil {
		return err
	}
	// A settle follows its publish, so the consumer may have newer messages than the log.
	if err := c.log.Waiting(ctx, func(page []donelog.Entry) error { return c.noteWaiting(ctx, page) }); err != nil {
		return c.from.wrap(err)
	}
	err := c.log.Walk(ctx, donelog.Span{Since: since}, func(page []donelog.Entry) error { return c.noteDone(ctx, page, missing, c.result.Since) })
	if err != nil {
		return c.from.wrap(err)
	}
	// A message that the broker has yet to deliver must not come behind the newer ones that are filled in.
	if unread := latest(c.unreadSince(), start); c.log.From(unread) < since && len(c.affected) > 0 {
		err := c.log.Walk(ctx, donelog.Span{Since: c.log.From(unread), Until: since}, func(page []donelog.Entry) error {
			return c.noteDone(ctx, slices.DeleteFunc(page, func(e donelog.Entry) bool { return !e.Key.Valid || !c.affected[e.Key.V] }), early, unread)
		})
		if err != nil {
			return c.from.wrap(err)
		}
	}
	horizon, err := c.log.Horizon(ctx)
	if err != nil {
		return c.from.wrap(err)
	}
	if horizon.Whole > since {
		c.result.KeptSince = time.UnixMicro(horizon.Whole)
	}
	err = c.planKeys(ctx)
	c.affected, _ = nil, c.keyed.Close() // the fill needs their memory
	return err
}

// learn reads what the judgement of single messages needs.
func (c *comparison) learn(ctx context.Context) error {
	horizon, err := c.log.Horizon(ctx)
	if err != nil {
		return c.from.wrap(err)
	}
	memory, err := c.consumer.Memory(ctx)
	if err == nil {
		c.revisions, err = c.consumer.UsesRevisions(ctx)
	}
	if err == nil && !c.opts.BeforeFirstRun {
		c.firstRun, err = c.consumer.FirstRun(ctx)
	}
	c.unkept, c.forgotten = horizon.Unkept, c.log.Opened-memory.Microseconds()
	return c.r.wrap("read the inbox", err)
}

// unreadSince returns the time before which no message is on its way to the consumer, as far as its reports show.
func (c *comparison) unreadSince() time.Time {
	unread := c.result.Since
	for i := range c.consumer.Reports {
		s := &c.consumer.Reports[i]
		switch taken := caughtUpOf(c.consumer.Reports, s.Source); {
		case taken.IsZero() && s.Waiting > 0:
			return time.Unix(0, 0)
		case s.ByKey && s.Waiting != 0: // a busy key may lag far behind the others
			unread = earliest(unread, s.JoinedAt)
		case !taken.IsZero():
			unread = earliest(unread, withMargin(taken, s.JoinedAt))
		}
	}
	return unread
}

// lacked returns the ids of the entries in the producer's topics that pass a test, and that the consumer lacks. It also counts all that pass.
func (c *comparison) lacked(ctx context.Context, page []donelog.Entry, test func(*donelog.Entry) bool) (lacks map[[16]byte]bool, asked int, _ error) {
	var ids [][16]byte
	for i := range page {
		if e := &page[i]; test(e) && slices.Contains(c.from.Topics, e.Topic) {
			ids = append(ids, e.ID)
		}
	}
	has, err := c.consumer.Has(ctx, ids)
	lacks = make(map[[16]byte]bool)
	for _, id := range ids {
		if !has[id] {
			lacks[id] = true
		}
	}
	return lacks, len(ids), c.r.wrap("read the inbox", err)
}

func (c *comparison) noteWaiting(ctx context.Context, page []donelog.Entry) error {
	unsettled, _, err := c.lacked(ctx, page, c.log.Stalled)
	c.result.Unsettled += len(unsettled)
	for i := range page {
		c.note(&page[i], unneeded, false)
	}
	return err
}

// noteDone notes a page of a walk that begins at since. The published messages that the consumer lacks get the given need.
func (c *comparison) noteDone(ctx context.Context, page []donelog.Entry, ifLacked need, since time.Time) error {
	lacks, published, err := c.lacked(ctx, page, func(e *donelog.Entry) bool { return e.Published })
	if ifLacked == missing {
		c.result.Published += published
		c.census.Add(page)
	}
	for i := range page {
		e, need := &page[i], unneeded
		switch {
		case !e.Published || !lacks[e.ID]:
		case e.At < c.unkept && e.Key.Valid: // the key's newer messages may not be in the log
		case e.At >= c.forgotten:
			need = ifLacked
		case ifLacked == missing:
			c.result.Forgotten++
		}
		// A span that begins at the first run must pass, even if the producer's clock is ahead.
		older := since.Before(c.firstRun) && c.log.Latest(e.At).Before(c.firstRun)
		if need == missing && older {
			c.older++
		}
		c.note(e, need, older)
	}
	return err
}

func (c *comparison) note(e *donelog.Entry, n need, older bool) {
	if !e.Key.Valid {
		if n == missing {
			c.steps.Add(step{First: e.Seq, Seq: e.Seq, ID: e.ID})
		}
		return
	}
	c.keyed.Add(logged{Key: e.Key.V, Seq: e.Seq, ID: e.ID, Need: n, Revision: e.Revision > 0, Older: older})
	if n == missing {
		c.affected[e.Key.V] = true
	}
}

// planKeys adds the steps of the affected keys. It asks the consumer about several keys at once.
func (c *comparison) planKeys(ctx context.Context) error {
	if len(c.affected) == 0 {
		return nil
	}
	var some []logged
	for m, err := range c.keyed.All() {
		if err != nil {
			return err
		}
		if !c.affected[m.Key] {
			continue
		}
		if len(some) >= dialect.MaxList && m.Key != some[len(some)-1].Key {
			if err := c.planSome(ctx, some); err != nil {
				return err
			}
			some = some[:0]
		}
		some = append(some, m)
	}
	return c.planSome(ctx, some)
}

// planSome plans whole keys.
func (c *comparison) planSome(ctx context.Context, messages []logged) error {
	var others [][16]byte
	seen := make(map[[16]byte]int) // where each id first stands
	distinct := messages[:0]
	for _, m := range messages {
		if at, ok := seen[m.ID]; ok {
			distinct[at].Need = min(distinct[at].Need, m.Need)
			continue
		}
		seen[m.ID] = len(distinct)
		distinct = append(distinct, m)
		if m.Need == unneeded {
			others = append(others, m.ID)
		}
	}
	has, err := c.consumer.Has(ctx, others)
	if err != nil {
		return c.r.wrap("read the inbox", err)
	}
	for len(distinct) > 0 {
		n := 1
		for n < len(distinct) && distinct[n].Key == distinct[0].Key {
			n++
		}
		c.planKey(distinct[:n], has)
		distinct = distinct[n:]
	}
	return nil
}

// planKey applies the rule of package keyorder to one key.
func (c *comparison) planKey(messages []logged, has map[[16]byte]bool) {
	ahead := make(keyorder.Ahead[string], 1)
	for _, m := range messages {
		if m.Need == unneeded && has[m.ID] {
			ahead.Note(m.Key, m.Seq)
		}
	}
	passed := func(m logged) bool { return ahead.Passed(m.Key, m.Seq) }
	setsBack := func(m logged) bool { return passed(m) && (!c.revisions || !m.Revision) } // with revisions, the newer ones wait
	first := slices.IndexFunc(messages, func(m logged) bool { return m.Need == missing && setsBack(m) })
	run := first >= 0 && c.opts.Again
	left := 0
	for i, m := range messages {
		wanted := m.Need == missing || m.Need == early && !passed(m)
		if wanted && m.Need == early && m.Older {
			c.older++
		}
		switch {
		case run && i >= first && (wanted || m.Need == unneeded && has[m.ID]):
			c.steps.Add(step{First: messages[first].Seq, Seq: m.Seq, ID: m.ID, Run: true, Repeat: !wanted, Key: m.Key})
		case wanted && (!setsBack(m) || c.opts.Reorder):
			c.steps.Add(step{First: m.Seq, Seq: m.Seq, ID: m.ID})
		case wanted:
			left++
		}
	}
	c.leave(messages[0].Key, left)
}

// leave counts the missing messages of a key that stay missing.
func (c *comparison) leave(key string, n int) {
	if n == 0 {
		return
	}
	c.result.LeftKeys++
	c.result.Left += n
	if c.opts.LeftKey != nil {
		c.opts.LeftKey(key, n)
	}
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
