package selection

import (
	"cmp"
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/spool"
)

// A member is a message of a key, as a replay sees it. Each of its rows tells a part.
type member struct {
	ID      [16]byte
	KeyHash int64
	// Place is its seq, and Sent that of the replay's copy of it. Either is 0 if it is not known.
	Place, Sent int64
	// Late is set if it was not done when the replay began, so that no filter could select it.
	Late bool
	// Copy is set if another replay has made it.
	Copy bool
	// Type is set only if it is late.
	Type string
}

// A census collects the members of keys, in bounded memory. The caller must close it.
type census struct {
	s     *Source
	q     *Request
	keys  places // the keys that matter, or nil for all
	parts *spool.Spool[member]
	// again is set if an earlier census has dealt with the copies of the selected messages. This one may see only some of them.
	again bool
}

func (s *Source) newCensus(q *Request, keys places) *census {
	return &census{s: s, q: q, keys: keys, parts: spool.New(func(a, b member) int {
		return cmp.Or(compareIDs(a.ID, b.ID), cmp.Compare(a.Place, b.Place), cmp.Compare(a.Sent, b.Sent))
	})}
}

func (c *census) close() { _ = c.parts.Close() } // it only removes a temporary file

// read adds the rows of [Source.rowsOfKeys].
func (c *census) read(ctx context.Context, passed map[int]int64, since int64) error {
	return c.s.rowsOfKeys(ctx, c.keys, passed, since, func(page []Row) error { return c.addPage(ctx, page) })
}

// rowsOfKeys visits the keys' rows that are ready after their lane's seq in passed, parked, or done since a time. It raises passed.
// If keys is nil, or too large for a statement, it visits those of all keys.
// Only the parked table has an index on keys, so the server searches the others.
func (s *Source) rowsOfKeys(ctx context.Context, keys places, passed map[int]int64, since int64, visit func([]Row) error) error {
	if len(keys) > Step {
		keys = nil
	} else if keys != nil && len(keys) == 0 {
		return nil
	}
	byLane := keys.byLane(s.lanes)
	tables := s.tables.WithLetters().OfKeys(byLane)
	for lane := range s.lanes { // the tables come in the order in which messages move
		if keys != nil && byLane[lane] == nil {
			continue
		}
		err := s.pages(ctx, Row{Seq: passed[lane]}, func(last Row, n int) ([]Row, error) {
			return tables.Ready(ctx, dialect.Filter{}, lane, last.Seq, n)
		}, func(page []Row) error {
			passed[lane] = page[len(page)-1].Seq
			return visit(page)
		})
		if err != nil {
			return err
		}
	}
	err := s.pages(ctx, Row{}, func(last Row, n int) ([]Row, error) { return tables.Parked(ctx, placedStates, last.Pos, n) }, visit)
	if err != nil {
		return err
	}
	now, err := s.tables.Now(ctx)
	if err != nil {
		return err
	}
	return s.windowsOf(ctx, dialect.Cursor{DoneAt: since, Until: now + 1}, func(at dialect.Cursor, n int) ([]Row, error) {
		return tables.Done(ctx, dialect.Filter{}, at, n)
	}, visit)
}

// addPage adds rows, and the originals of those that are the replay's own copies.
func (c *census) addPage(ctx context.Context, page []Row) error {
	var originals [][16]byte
	for i := range page {
		if r := &page[i]; r.Key.Valid && c.q.made(r) {
			c.parts.Add(member{ID: r.Original, KeyHash: r.KeyHash, Sent: r.Seq})
			originals = append(originals, r.Original)
		} else {
			c.add(r)
		}
	}
	for _, table := range messageTables {
		err := inParts(ctx, c.s, &c.s.lookups, distinct(originals), func(ids [][16]byte) error {
			rows, err := c.s.tables.WithLetters().Lookup(ctx, table, dialect.Filter{IDs: ids})
			for i := range rows {
				c.add(&rows[i])
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// add adds a row that gives a message its place: its first, unless no handler gets the message.
func (c *census) add(r *Row) {
	if !r.Key.Valid || r.Seq == 0 || r.Replay > 0 || r.Dropped() && !r.Recovered || r.Erased || r.Undecodable || r.Letter.Final {
		return
	}
	done := r.State == dialect.Published || r.Dropped()
	m := member{ID: r.ID, KeyHash: r.KeyHash, Place: r.Seq, Late: !done || r.At >= c.q.Cursor.Begun, Copy: r.Copy}
	if m.Late {
		m.Type = r.Type
	}
	c.parts.Add(m)
}

// made reports whether r is one of q's copies. The id of a discarded message's copy does not name the replay.
func (q *Request) made(r *Row) bool {
	return r.Copy && r.Replay == 0 && (r.ID == q.copyID(r.Original) || q.Outcome != dialect.Published && r.Created >= q.Cursor.Begun-1)
}

// overtaken calls visit for each message that comes before the copy of an older one in its key, or would if the
// messages so far visited were copied too. It goes in each key's order. It skips a message that a selected one has
// already passed, such as a dead letter that does not block its key.
func (c *census) overtaken(visit func(member) error) error {
	byKey := spool.New(func(a, b member) int {
		return cmp.Or(cmp.Compare(a.KeyHash, b.KeyHash), cmp.Compare(a.Place, b.Place), compareIDs(a.ID, b.ID))
	})
	defer byKey.Close() //nolint:errcheck // the result matters more than a temporary file
	err := c.join(func(m member) {
		if selected := m.Sent != 0 && !m.Late; selected && c.again {
			m.Sent = 0
		} else if selected && m.Place > 0 {
			byKey.Add(member{KeyHash: m.KeyHash, Place: -m.Place}) // so a key begins with its newest selected place
		}
		byKey.Add(m)
	})
	if err != nil {
		return err
	}
	var newest, first member // that place, and the key's oldest message with a copy
	var last int64           // the seq of the key's last copy
	for m, err := range byKey.All() {
		switch {
		case err != nil:
			return err
		case m.Place < 0:
			if m.KeyHash != newest.KeyHash {
				newest = m
			}
		case m.Late && m.KeyHash == newest.KeyHash && m.Place < -newest.Place:
		case first.Sent == 0 || m.KeyHash != first.KeyHash:
			first, last = m, m.Sent
		case m.Copy && m.Sent == 0 && !first.Copy: // its original stands for it
		case max(m.Place, m.Sent) > last:
			last = max(last, m.Sent)
		default:
			if m.Late {
				last = max(last, planned)
			}
			if err := visit(m); err != nil {
				return err
			}
		}
	}
	return nil
}

// planned is above every seq. It stands for that of a copy that is still to be made.
const planned = 1 << 62

// join passes each message to visit once, with all that its rows tell.
func (c *census) join(visit func(member)) error {
	var whole member
	for part, err := range c.parts.All() {
		if err != nil {
			return err
		}
		if part.ID != whole.ID {
			visit(whole) // the first is zero, and has no copy
			whole = part
		}
		whole.Place, whole.Sent = cmp.Or(whole.Place, part.Place), max(whole.Sent, part.Sent)
		whole.Late, whole.Copy = whole.Late || part.Late, whole.Copy || part.Copy
		whole.Type = cmp.Or(whole.Type, part.Type)
	}
	visit(whole)
	return nil
}

// messageTables lists the tables in the order in which messages move. A search in this order misses none.
var messageTables = []dialect.Table{dialect.ReadyTable, dialect.ParkedTable, dialect.DoneTable}

// placedStates selects the parked messages that have a place in their key.
var placedStates = dialect.Filter{States: []string{dialect.Retry, dialect.Shelved, dialect.Held, dialect.Dead}}
