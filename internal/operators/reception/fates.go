package reception

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// A Fate is what a consumer's tables show of a message. Of two that its rows and copies have, the higher counts.
type Fate int8

// The fates.
const (
	Absent    Fate = iota
	Purged         // it has a receipt, but no handler's record and no row
	Discarded      // or expired
	Forgotten      // it is done, and the inbox no longer shows whether a handler got it
	Ignored
	Handled
	Ready  // a handler is about to get it
	Parked // it waits for a retry, or behind another
	Dead
)

// Fates finds out what has become of messages at one consumer.
type Fates struct {
	*Consumer
	// Name is the consumer's name.
	Name string
	// InboxOnly reports whether the consumer only records in the inbox, and has no receiver and no rows.
	InboxOnly bool
	// Overflows reports whether too many messages are unfinished to remember; see unfinished.go.
	Overflows bool

	handlers   []string // the names under which a handler records
	revisions  bool     // a consumer with only an inbox may record revisions in place of ids
	unfinished map[[16]byte]Fate
	repeats    repeats
}

// OpenFates finds the consumer of a name. Without one, it takes the consumer that has received into the outbox, or else the only one in the inbox.
func OpenFates(ctx context.Context, o *outbox.Outbox, name string) (*Fates, error) {
	c, err := Open(ctx, o)
	if isMissing(o, err) { // the inbox may be the only table
		e := engine.Of(o)
		c = &Consumer{box: o, engine: e, tables: sqlrepair.New(e.SQL(), o.DB())}
		if _, lacksInbox := e.Recorded(ctx, o.DB(), frozen.Receipts, "check"); lacksInbox == nil {
			err = nil
		}
	}
	if err != nil {
		return nil, err
	}
	f := &Fates{Consumer: c, Name: name}
	owners := []string{c.Handlers}
	if c.Handlers == "" {
		owners = nil
		for i := range c.Reports {
			owners = append(owners, c.Reports[i].Consumer)
		}
	}
	if len(owners) == 0 || name != "" && !slices.Contains(owners, name) {
		return f, f.openInbox(ctx)
	}
	if name == "" {
		f.Name = owners[0]
	}
	f.handlers = slices.Compact([]string{f.Name, o.Tables().Prefix})
	leases, err := f.tables.Leases(ctx)
	if err == nil {
		err = donelog.RefuseMove(leases)
	}
	if err != nil {
		return nil, err
	}
	return f, f.findUnfinished(ctx)
}

func isMissing(o *outbox.Outbox, err error) bool {
	return err != nil && (errors.Is(err, outbox.ErrNotReady) || o.Dialect().Classify(err) == dialect.Missing)
}

// openInbox prepares for a consumer that only records in the inbox.
func (f *Fates) openInbox(ctx context.Context) (err error) {
	f.InboxOnly, f.Reports = true, nil
	if f.revisions, err = f.UsesRevisions(ctx); err != nil && !isMissing(f.box, err) {
		return err
	}
	if f.Name == "" {
		names, err := f.tables.Consumers(ctx, f.revisions)
		switch prefix := f.box.Tables().Prefix; {
		case err != nil:
			return err
		case len(names) == 0:
			return fmt.Errorf("%w: no consumer has run on the outbox %q: check that producer and consumer are not swapped, name the consumer's tables, and start a new consumer once", outbox.ErrInvalid, prefix)
		case len(names) > 1:
			return &outbox.InvalidError{Field: "consumer", Reason: fmt.Sprintf("is required, because the inbox serves several, such as %q and %q", names[0], names[1])}
		}
		f.Name = names[0]
	}
	if f.Name == frozen.Receipts {
		return &outbox.InvalidError{Field: "consumer", Reason: fmt.Sprintf("must not be %q, whose records only show what has arrived: start the consumer once, or give its name", f.Name)}
	}
	f.handlers = []string{f.Name}
	return nil
}

// Of returns the fate of each entry.
//
// A message moves on meanwhile. So the search follows it: from its receipt through the tables to the handler's record.
func (f *Fates) Of(ctx context.Context, page []sqlrepair.Entry) ([]Fate, error) {
	ids := make([]uuid.UUID, len(page))
	for i := range page {
		ids[i] = page[i].ID
	}
	handled, err := f.Recorded(ctx, f.handlers[0], ids) // nearly all are
	if err != nil {
		return nil, err
	}
	var others map[uuid.UUID]Fate
	if f.InboxOnly {
		others, err = f.byRevision(ctx, page, handled)
	} else {
		others, err = f.search(ctx, slices.DeleteFunc(ids, func(id uuid.UUID) bool { return handled[id] }))
	}
	fates := make([]Fate, len(page))
	for i := range page {
		id := page[i].ID
		if fates[i] = Handled; !handled[id] {
			fates[i] = others[id]
		}
		fates[i] = max(fates[i], f.unfinished[id])
	}
	return fates, err
}

// byRevision finds the messages whose key's progress has passed them.
func (f *Fates) byRevision(ctx context.Context, page []sqlrepair.Entry, handled map[uuid.UUID]bool) (map[uuid.UUID]Fate, error) {
	fates, progress := make(map[uuid.UUID]Fate), make(map[string]int64)
	for i := 0; i < len(page) && f.revisions && f.engine.Reviser != nil; i++ {
		e := &page[i]
		if handled[e.ID] || !e.Key.Valid || e.Revision == 0 {
			continue
		}
		last, known := progress[e.Key.V]
		if !known {
			var err error
			last, err = f.engine.Reviser.Progress(ctx, f.box.DB(), f.Name, dialect.Revision{Key: e.Key.V, KeyHash: dialect.KeyHash(e.Key.V), Number: 1})
			if err != nil {
				return nil, err
			}
			progress[e.Key.V] = last
		}
		if last >= e.Revision {
			fates[e.ID] = Handled
		}
	}
	return fates, nil
}

// search returns the fates of messages that had no handler's record a moment ago.
func (f *Fates) search(ctx context.Context, ids []uuid.UUID) (map[uuid.UUID]Fate, error) {
	fates, err := f.stored(ctx, ids)
	if err != nil {
		return nil, err
	}
	for _, name := range f.handlers {
		handled, err := f.Recorded(ctx, name, ids)
		if err != nil {
			return nil, err
		}
		for id := range handled {
			fates[id] = Handled
		}
	}
	// A receiver keeps a message that it refuses under another id.
	ids = slices.DeleteFunc(ids, func(id uuid.UUID) bool { return fates[id] != Absent })
	letters := make([]uuid.UUID, len(ids))
	for i, id := range ids {
		letters[i] = DeadID(id)
	}
	refused, err := f.Recorded(ctx, frozen.Receipts, letters)
	if err != nil {
		return nil, err
	}
	kept, err := f.stored(ctx, slices.DeleteFunc(slices.Clone(letters), func(id uuid.UUID) bool { return !refused[id] }))
	for i, id := range ids {
		switch fate := kept[letters[i]]; {
		case fate >= Ready: // no handler ever gets it
			fates[id] = Dead
		case fate != Absent:
			fates[id] = Discarded
		}
	}
	return fates, err
}

// stored returns what the receipts and the rows show of messages without a handler's record.
func (f *Fates) stored(ctx context.Context, ids []uuid.UUID) (map[uuid.UUID]Fate, error) {
	received, err := f.Recorded(ctx, frozen.Receipts, ids)
	fates := make(map[uuid.UUID]Fate)
	for id := range received {
		fates[id] = Purged
	}
	copies := make(map[uuid.UUID]uuid.UUID) // of discarded messages, to their originals
	var discarded []sqlrepair.Row
	for _, table := range []dialect.Table{dialect.ReadyTable, dialect.ParkedTable, dialect.DoneTable} {
		if err != nil {
			return nil, err
		}
		err = f.rows(ctx, table, ids, func(r *sqlrepair.Row) {
			fates[r.ID] = max(fates[r.ID], f.fateOf(r, received[r.ID]))
			if r.Recovered {
				copies[selection.RecoveryID(r)] = r.ID
			}
			if r.Dropped() && r.Key.Valid {
				discarded = append(discarded, *r)
			}
		})
	}
	for i := 0; i < len(discarded) && err == nil; i++ {
		var found []uuid.UUID
		found, err = f.repeatsOf(ctx, &discarded[i])
		for _, id := range found {
			copies[id] = discarded[i].ID
		}
	}
	if err != nil || len(copies) == 0 {
		return fates, err
	}
	return fates, f.followCopies(ctx, copies, fates)
}

// followCopies gives each discarded message the fate of the copy that has recovered it.
func (f *Fates) followCopies(ctx context.Context, copies map[uuid.UUID]uuid.UUID, fates map[uuid.UUID]Fate) error {
	var ids []uuid.UUID
	for id := range copies {
		ids = append(ids, id)
	}
	found, err := f.search(ctx, ids)
	for id, fate := range found {
		if fate == Forgotten { // a copy never has a receipt
			fate = Ignored
		}
		fates[copies[id]] = max(fates[copies[id]], fate)
	}
	return err
}

func (f *Fates) fateOf(r *sqlrepair.Row, received bool) Fate {
	switch {
	case r.State == dialect.Ready:
		return Ready
	case r.State == dialect.Dead:
		return Dead
	case r.Dropped():
		return Discarded
	case r.State != dialect.Published:
		return Parked
	case f.Handlers == "": // a relay has passed it on
		return Handled
	case received:
		return Ignored
	}
	return Forgotten
}

// rows visits a table's rows of the ids.
func (f *Fates) rows(ctx context.Context, table dialect.Table, ids []uuid.UUID, visit func(*sqlrepair.Row)) error {
	return f.inParts(ctx, len(ids), func(from, to int) error {
		filter := dialect.Filter{IDs: make([][16]byte, to-from)}
		for i, id := range ids[from:to] {
			filter.IDs[i] = id
		}
		rows, err := f.tables.Lookup(ctx, table, filter)
		for i := 0; i < len(rows) && err == nil; i++ {
			visit(&rows[i])
		}
		return err
	})
}
