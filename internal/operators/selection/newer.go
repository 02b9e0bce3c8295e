package selection

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// A replay with new ids can let the newer messages follow again. So it keeps the rule of package keyorder in two ways:
//
//   - It refuses a filter or a limit that leaves out newer done messages. To add them would repeat effects that the operator has excluded.
//   - No filter can select the messages that wait, or arrive while it runs. It copies those after its last step, if they need it.

// An OrderError reports a replay that would leave keys in an old state. Its text lacks its subject, the selection.
type OrderError struct{ reason string }

func (e *OrderError) Error() string {
	return e.reason + "; to accept that old data may overwrite new data, add --reorder, or set Reorder in Go"
}

// awaitSettles waits until the settles that began before q have committed. The filter would miss their rows, which do not count as late either.
func (s *Source) awaitSettles(ctx context.Context, q *Request) error {
	if q.keepsOrder() && !q.resumed && control.HasRelay(ctx, s.engine, s.db) && !backoff.Sleep(ctx, overlap) {
		return ctx.Err()
	}
	return nil
}

// checkNewer returns the number of waiting messages that must follow the plan's, or an [*OrderError].
func (p *Plan) checkNewer(ctx context.Context) (waiting int, _ error) {
	c := p.s.newCensus(&p.q, p.Set.keys)
	defer c.close()
	since, sent := int64(math.MaxInt64), int64(planned)
	err := p.Set.each(func(e entry) {
		if sent++; e.Placed {
			c.parts.Add(member{ID: e.ID, KeyHash: e.KeyHash, Place: e.Seq, Sent: sent})
			since = min(since, e.Created)
		}
	})
	if err != nil || since == math.MaxInt64 {
		return 0, err
	}
	if err := c.read(ctx, make(map[int]int64), since); err != nil {
		return 0, err
	}
	var left, keys int
	var example member
	err = c.overtaken(func(m member) error {
		if m.Late && m.Sent == 0 {
			waiting++
			p.Types.add(m.Type)
			return nil
		}
		if left++; left == 1 || m.KeyHash != example.KeyHash {
			keys, example = keys+1, m
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	doubt, err := p.s.retentionDoubt(ctx, since)
	switch {
	case err != nil:
		return 0, err
	case left > 0:
		return 0, &OrderError{fmt.Sprintf("leaves out %s, such as %s, and so would set %s back to an older state: "+
			"select the newer ones too, as with only --since or --key, and no --until or --limit", count(left, "newer message"), uuid.UUID(example.ID), count(keys, "key"))}
	case doubt != "":
		return 0, &OrderError{"may set keys back to an older state, because " + doubt + ", so that newer ones may be gone"}
	case p.opts.Limit > 0 && p.Len+waiting > p.opts.Limit:
		return 0, &OrderError{"needs " + count(waiting, "waiting message") + " of the same keys to follow again, beyond the limit: raise --limit, or leave it out"}
	}
	return waiting, nil
}

const (
	// mostRounds bounds the work for a key that gets new messages faster than a round takes.
	mostRounds = 20
	// overlap is how far a round goes back in the done table, since a row is committed after its done_at.
	overlap = 2 * time.Second
)

var errOutrun = errors.New("new messages keep arriving ahead of the copies, so some keys may be in an old state: resume the replay when there are fewer")

// copiedKeys returns the keys in which the replay may have made copies, or nil for all.
func (p *Plan) copiedKeys() places {
	switch {
	case p.q.Key.Valid:
		return places{dialect.KeyHash(p.q.Key.V): 0}
	case p.q.resumed: // the set lacks the keys of earlier runs
		return nil
	}
	return p.Set.keys
}

// follow copies the keys' messages that the replay's copies have overtaken, and returns their number, even with an error.
// Those copies may overtake further ones, so it looks again until it finds none. It takes all from the tables, so a
// resumed replay also mends the keys of its earlier runs.
func (s *Source) follow(ctx context.Context, q *Request, keys places) (total int, _ error) {
	passed, since := make(map[int]int64), q.Cursor.Begun
	for round := range mostRounds {
		began, err := s.tables.Now(ctx)
		if err != nil {
			return total, err
		}
		c := s.newCensus(q, keys)
		c.again = round > 0
		var n int
		if err = c.read(ctx, passed, since-overlap.Microseconds()); err == nil {
			n, err = s.copyOvertaken(ctx, c)
		}
		c.close()
		if total += n; n == 0 || err != nil {
			return total, err
		}
		since = began
	}
	return total, errOutrun
}

func (s *Source) copyOvertaken(ctx context.Context, c *census) (total int, _ error) {
	var step [][16]byte
	flush := func() error {
		n, err := s.copyLate(ctx, c.q, step)
		total, step = total+n, nil
		s.Changed.Add(int64(n))
		return err
	}
	err := c.overtaken(func(m member) error {
		if m.Late {
			step = append(step, m.ID)
		}
		if len(step) < Step {
			return nil
		}
		return flush()
	})
	if err == nil {
		err = flush()
	}
	return total, err
}

// copyLate copies messages in the given order, wherever they are now. It skips those that have their copy, or have been discarded.
func (s *Source) copyLate(ctx context.Context, q *Request, ids [][16]byte) (total int, _ error) {
	var copyIDs [][16]byte
	for _, id := range ids {
		copyIDs = append(copyIDs, q.copyID(id))
	}
	copied := make(map[[16]byte]bool)
	for _, table := range messageTables {
		copies, err := s.byID(ctx, table, Filter{}, copyIDs)
		if err != nil {
			return 0, err
		}
		for i := range copies {
			copied[copies[i].ID] = true
		}
	}
	sizes, err := s.sizes(ctx, ids, messageTables...)
	if err != nil {
		return 0, err
	}
	ids = slices.DeleteFunc(ids, func(id [16]byte) bool { return copied[q.copyID(id)] })
	for _, step := range stepsOf(ids, func(id [16]byte) int { return sizes[id] }) {
		err := inParts(ctx, s, &s.writes, step, func(part [][16]byte) error {
			copies, err := s.copiesOf(ctx, q, part)
			if err == nil {
				err = s.insert(ctx, copies)
			}
			if err == nil {
				total += len(copies)
			}
			return err
		})
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// copiesOf returns the copies of those of the messages that wait or are published.
func (s *Source) copiesOf(ctx context.Context, q *Request, ids [][16]byte) (copies []dialect.Message, _ error) {
	found := make(map[[16]byte]dialect.Parked)
	for _, table := range messageTables {
		rows, err := s.tables.Messages(ctx, table, ids)
		if err != nil {
			return nil, err
		}
		for i := range rows {
			if rows[i].State != dialect.Discarded {
				found[rows[i].ID] = rows[i]
			}
		}
	}
	for _, id := range ids {
		m := found[id]
		content := dialect.Content{ContentType: m.ContentType, Headers: m.Headers, Payload: m.Payload}
		if made, ok := s.copyOf(q, &Row{ID: id, Topic: m.Topic, Key: m.Key, Type: m.Type}, content); ok {
			copies = append(copies, made)
		}
	}
	return copies, nil
}
