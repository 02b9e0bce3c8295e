package outbox

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/batchsize"
	"github.com/outbox-suite/outbox/internal/control"
	"github.com/outbox-suite/outbox/internal/engine"
	"github.com/outbox-suite/outbox/internal/frozen"
	"github.com/outbox-suite/outbox/internal/selection"
	"github.com/outbox-suite/outbox/internal/shell"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlkey"
)

// Stats holds counts of messages and lanes.
type Stats = dialect.Stats

// Parked is a parked message as an operator sees it.
type Parked = dialect.Parked

// The states of a message. Scheduled, Retry, Shelved, Held and Dead messages are parked; Published,
// Discarded and Expired messages are done. A Shelved message waits for a pause, a pace or its tenant's turn.
const (
	Ready     = dialect.Ready
	Scheduled = dialect.Scheduled
	Retry     = dialect.Retry
	Held      = dialect.Held
	Dead      = dialect.Dead // a dead letter: it waits until an operator requeues or discards it
	Published = dialect.Published
	Discarded = dialect.Discarded
	Shelved   = dialect.Shelved
	Expired   = dialect.Expired // its deadline or TTL has passed
)

// DefaultCount is the number at which each count of [Outbox.Stats] stops.
const DefaultCount = 1_000_000

// Stats counts messages and lanes. Each count stops at [DefaultCount], so the call is cheap with any backlog.
// The counts stop at a lower number if they would exceed the server's statement timeout.
func (o *Outbox) Stats(ctx context.Context) (Stats, error) {
	s, _, err := new(batchsize.Size).Stats(ctx, o.engine(), o.db, DefaultCount)
	return s, o.wrap("stats", err)
}

// Parked lists up to limit parked messages with Pos above after, in Pos order;
// an empty filter lists all. To page, pass the last Pos.
func (o *Outbox) Parked(ctx context.Context, f Filter, after int64, limit int) ([]Parked, error) {
	if limit < 1 {
		return nil, fmt.Errorf("parked: %w", &InvalidError{Field: "limit", Reason: fmt.Sprintf("is %d: give a number above 0", limit)})
	}
	if f.IsEmpty() {
		f.All = true
	}
	// Since and Until bound only done messages. Alone they are refused, because the list would have everything.
	unbounded := f
	unbounded.Since, unbounded.Until = 0, 0
	if !unbounded.IsEmpty() {
		f = unbounded
	}
	d, err := f.forWaiting(false)
	err = cmp.Or(err, o.supports(d))
	if err != nil {
		return nil, fmt.Errorf("parked: %w", err)
	}
	var list []Parked
	_, err = new(batchsize.Size).All(ctx, o.engine(), limit, limit, func(n int) (int, error) {
		page, err := o.source().ListParked(ctx, d, after, n)
		if err != nil || len(page) == 0 {
			return 0, err
		}
		for i := range page {
			frozen.DecodeParked(&page[i])
		}
		list, after = append(list, page...), page[len(page)-1].Pos
		return len(page), nil
	})
	return list, o.wrap("parked", err)
}

// Content is what a message carries.
type Content = dialect.Content

// RelayState is a running relay as an operator sees it.
type RelayState = dialect.RelayState

// Content returns the headers and payload size of a ready, parked or done message, and
// the payload itself if payload is true. It locks nothing. If the engine's Store is not
// a [dialect.ContentViewer], the error matches [errors.ErrUnsupported].
func (o *Outbox) Content(ctx context.Context, id uuid.UUID, payload bool) (c Content, found bool, err error) {
	c, found, err = o.engine().ContentViewer.ViewContent(ctx, o.db, id, payload)
	return c, found, o.wrap("content", err)
}

// Relays returns the relays that send heartbeats, busy or idle, sorted by name. A killed
// relay stays listed until its entry expires. If the engine's Store is not a
// [dialect.Roster], the error matches [errors.ErrUnsupported].
func (o *Outbox) Relays(ctx context.Context) ([]RelayState, error) {
	list, err := o.engine().Relays(ctx, o.db)
	if err != nil && o.engine().Dialect.Classify(err) == dialect.Missing {
		err = fmt.Errorf("the schema has no list of relays: run `outbox migrate%s` or call Migrate: %w", shell.Selector(o.tables), err)
	}
	list = slices.DeleteFunc(list, control.IsOldReport)
	slices.SortFunc(list, func(a, b RelayState) int { return cmp.Compare(a.Owner, b.Owner) })
	return list, o.wrap("relays", err)
}

// Recent sums up what was published lately. It leaves out replays, and messages that the
// done table no longer holds.
type Recent struct {
	// Published is the number of messages published during Within.
	Published int
	// Within is the last hour, or less if the newest 1,000 done messages span less.
	Within time.Duration
	// Last is the time since the last publish, if those 1,000 include one.
	Last sql.Null[time.Duration]
}

// recentRows bounds what [Outbox.Recent] reads.
const recentRows = 1000

// Recent reports what was published lately. If the engine's Store is not a
// [dialect.Viewer], the error matches [errors.ErrUnsupported].
func (o *Outbox) Recent(ctx context.Context) (Recent, error) {
	done, err := o.engine().ViewDone(ctx, o.db, recentRows)
	if err != nil {
		return Recent{}, o.wrap("recent", err)
	}
	r := Recent{Within: time.Hour}
	var oldest time.Duration
	for _, d := range done {
		oldest = max(oldest, d.Ago)
		if d.First && !r.Last.Valid {
			r.Last = sql.Null[time.Duration]{V: max(d.Ago, 0), Valid: true}
		}
		if d.First && d.Ago <= r.Within {
			r.Published++
		}
	}
	if len(done) == recentRows {
		r.Within = min(r.Within, oldest)
	}
	return r, nil
}

// Standing describes the state of a message, without its content.
type Standing = dialect.Standing

// Find returns the states of a message, latest first. A replayed message has an entry for each
// time it was published, and one for its current state. The result is empty if the message was
// never committed here, was published without retention, or was purged. Find reads by index and
// takes no locks. If the Store is not a [dialect.Viewer], the error matches
// [errors.ErrUnsupported].
func (o *Outbox) Find(ctx context.Context, id uuid.UUID) ([]Standing, error) {
	list, err := o.engine().Viewer.ViewMessage(ctx, o.db, id)
	for i := range list {
		frozen.DecodeStanding(&list[i])
	}
	slices.SortStableFunc(list, func(a, b Standing) int { return cmp.Compare(a.Since, b.Since) })
	return list, o.wrap("find", err)
}

// Wait is the age of a topic's oldest message in one state.
type Wait = dialect.Wait

// Waits returns the age of the oldest message that should have been delivered, for each topic and
// for the states [Ready] and [Retry], oldest first. It takes no locks.
//
// A ready message counts from when it became ready, and a scheduled one counts as ready from when it
// became due. A retry counts from its insert, whether or not it is due. That includes the time that it was
// delayed, held or dead, so such a message looks older than it is until it is delivered. A replayed
// message in retry counts only from its last failure. Shelved, held and dead messages do not count.
//
// The cost does not grow with the backlog. In each lane, Waits reads the first 100 ready messages, the
// first 100 scheduled ones that are due, and the 100 retries that are due first and the 100 that are due
// last. It also reads the 1,000 parked messages that were parked first. A topic whose messages are all
// outside these rows is missing, and one whose oldest is outside looks younger. The first entry can miss
// the oldest retry only if its lane has more than 200 retries and 1,000 messages were parked before it. Even
// then the first entry is as old as the longest time that a retry has been overdue.
//
// If the Store is not a [dialect.WaitViewer], the result is [Stats.OldestReady] as a ready message
// without a topic, or empty if that is 0.
func (o *Outbox) Waits(ctx context.Context) ([]Wait, error) {
	list, err := o.engine().ViewWaits(ctx, o.db)
	if err != nil {
		return nil, o.wrap("waits", err)
	}
	slices.SortFunc(list, func(a, b Wait) int {
		return cmp.Or(cmp.Compare(b.Age, a.Age), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.State, b.State))
	})
	var oldest []Wait
	seen := map[Wait]bool{}
	for _, w := range list {
		if kind := (Wait{Topic: w.Topic, State: w.State}); !seen[kind] {
			seen[kind], w.Age = true, max(w.Age, 0)
			oldest = append(oldest, w)
		}
	}
	return oldest, nil
}

// KeyMessage is a message of a key, without its content.
type KeyMessage struct {
	ID uuid.UUID
	Standing
	// Erased reports whether [Outbox.Erase] has removed its content.
	Erased bool
}

// FindKey lists the messages of a key in every state, in the key's order. Scheduled messages have no
// place in that order yet and come last. A replayed message has one more entry for each replay. The list
// holds the last limit messages (0 means all), and total counts them all.
//
// The key must match exactly; the empty string is the empty key. Keys have no index, so FindKey reads the key's lane
// and all parked and done messages, without their payloads, in short transactions. It finds every message that exists
// throughout the call, but may report a state that the message has just left. After an error it returns no messages.
// For an engine from another module, the error matches [errors.ErrUnsupported].
func (o *Outbox) FindKey(ctx context.Context, key string, limit int) (list []KeyMessage, total int, err error) {
	if limit < 0 {
		return nil, 0, fmt.Errorf("find: %w", &InvalidError{Field: "limit", Reason: fmt.Sprintf("is %d: give a number above 0, or 0 for all", limit)})
	}
	search, err := o.search("find", key)
	if err != nil {
		return nil, 0, err
	}
	rows, total, err := search.Find(ctx, limit)
	for i := range rows {
		frozen.DecodeStanding(&rows[i].Standing)
		list = append(list, KeyMessage{ID: rows[i].ID, Standing: rows[i].Standing, Erased: rows[i].Erased})
	}
	return list, total, o.wrap("find", err)
}

func (o *Outbox) search(op, key string) (*sqlkey.Search, error) {
	search, ok := sqlkey.New(o.engine(), o.db, key)
	if !ok {
		return nil, o.wrap(op+" by key", engine.ErrOutside)
	}
	return search, nil
}

// FindExpired lists the ids of the expired messages that match f, in the order in which they expired. It ignores
// f.States, and the zero Filter selects all. The list holds the last limit ids (0 means all), and total counts
// them all. [Outbox.Find] describes each. Like a replay, it skips messages that are recovered or erased.
//
// It reads all done messages between f.Since and f.Until, without their payloads, in short transactions. After an
// error it returns no ids. For an engine from another module, the error matches [errors.ErrUnsupported].
func (o *Outbox) FindExpired(ctx context.Context, f Filter, limit int) (ids []uuid.UUID, total int, err error) {
	return o.findUnsent(ctx, Expired, f, limit)
}

// FindDiscarded is like [Outbox.FindExpired] for discarded messages, which include the expired ones.
// It lists what a replay of the state [Discarded] would recover.
func (o *Outbox) FindDiscarded(ctx context.Context, f Filter, limit int) (ids []uuid.UUID, total int, err error) {
	return o.findUnsent(ctx, Discarded, f, limit)
}

func (o *Outbox) findUnsent(ctx context.Context, state string, f Filter, limit int) (ids []uuid.UUID, total int, err error) {
	f.States = []string{state}
	d, err := f.forReplay()
	source := o.source()
	switch {
	case err != nil:
		return nil, 0, fmt.Errorf("find: %w", err)
	case limit < 0:
		return nil, 0, fmt.Errorf("find: %w", &InvalidError{Field: "limit", Reason: fmt.Sprintf("is %d: give a number above 0, or 0 for all", limit)})
	case !source.Full():
		return nil, 0, o.wrap("find "+state+" messages", engine.ErrOutside)
	}
	q := selection.Request{Filter: d}
	err = source.Begin(ctx, &q)
	if err == nil {
		err = source.WalkDone(ctx, q, func(r *selection.Row) bool {
			total++
			ids = append(ids, r.ID)
			if limit > 0 && len(ids) > limit {
				ids = ids[1:]
			}
			return true
		})
	}
	if err != nil {
		return nil, 0, o.wrap("find", err)
	}
	return ids, total, nil
}
