package conformance

import (
	"cmp"
	"database/sql"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// A shipper writes a producer's log by hand, so that a scenario decides each row's place and time.
type shipper struct {
	t *trial
	// side has the producer's tables. A move changes it.
	side *trial

	mu   sync.Mutex
	sent map[uuid.UUID]outbox.Message
}

func (t *trial) shipper() *shipper {
	return &shipper{t: t, side: t, sent: make(map[uuid.UUID]outbox.Message)}
}

// send enqueues messages at the producer, and returns them.
func (s *shipper) send(messages ...outbox.Message) []outbox.Message {
	s.t.enqueueOn(s.side.producer, s.note(messages...)...)
	return messages
}

// note records the content that a handler must get, and returns the messages.
func (s *shipper) note(messages ...outbox.Message) []outbox.Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range messages {
		s.sent[m.ID] = m
	}
	return messages
}

// publish sends messages, settles all that is ready as published, and returns the messages.
func (s *shipper) publish(messages ...outbox.Message) []outbox.Message {
	if len(messages) > 0 {
		s.send(messages...)
	}
	for lane := range s.side.tables.Lanes {
		s.publishLane(lane)
	}
	return messages
}

// publishLane settles a lane's ready rows as published.
func (s *shipper) publishLane(lane int) {
	if rows := s.ready(lane); len(rows) > 0 {
		lease := s.claim(lane)
		s.side.settle(lease, dialect.Settlement{Archive: true, Published: rows})
		s.side.release(lease)
	}
}

// ready returns the ready rows of a producer's lane.
func (s *shipper) ready(lane int) []dialect.Ref {
	rows, err := s.side.store().Ready(s.t.ctx, s.side.db, lane, 0, dialect.Limit{Rows: 1000})
	s.t.must(err, "read ready")
	return refs(rows)
}

// claim claims a producer's lane with a long lease.
func (s *shipper) claim(lane int) dialect.Lease {
	lease := dialect.Lease{Lane: lane, Owner: holder}
	s.t.await(fmt.Sprint("lane ", lane, " to be free"), func() (ok bool) {
		var err error
		lease.Epoch, ok, err = s.side.store().Claim(s.t.ctx, s.side.db, lane, holder, longTime)
		s.t.must(err, "claim lane %d", lane)
		return ok
	})
	return lease
}

// shift moves the done rows of messages in time, as if the database's clock had shown another.
func (s *shipper) shift(by time.Duration, messages ...outbox.Message) {
	q := engine.Of(s.side.box).SQL()
	rows, err := sqlrepair.New(q, s.side.db).LogOf(s.t.ctx, rawIDs(messages))
	s.t.must(err, "read done rows")
	update := q.Expand("UPDATE {done} SET done_at = " + q.Time(q.Placeholder(1)) +
		" WHERE done_at = " + q.Time(q.Placeholder(2)) + " AND pos = " + q.Placeholder(3))
	s.t.must(q.Write(s.t.ctx, s.side.db, func(tx *sql.Tx) error {
		for _, row := range rows {
			if _, err := tx.ExecContext(s.t.ctx, update, row.At+by.Microseconds(), row.At, row.Pos); err != nil {
				return err
			}
		}
		return nil
	}), "move done rows in time")
}

func rawIDs(messages []outbox.Message) [][16]byte {
	ids := make([][16]byte, len(messages))
	for i := range messages {
		ids[i] = messages[i].ID
	}
	return ids
}

// purgeUnmarked deletes done rows as releases before 0.9.0 do.
func (s *shipper) purgeUnmarked(olderThan time.Duration) {
	n, err := s.side.store().Purge(s.t.ctx, s.side.db, olderThan, 100)
	s.t.must(err, "purge")
	if n == 0 {
		s.t.fail("a purge has deleted none of the rows that are older than %v", olderThan)
	}
}

// checkContent checks that a handler has got a message as it was sent, and returns that.
func (s *shipper) checkContent(m *outbox.Message) outbox.Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	id, err := uuid.Parse(cmp.Or(m.Headers[frozen.ReplayOfHeader], m.ID.String()))
	sent := s.sent[id]
	if err != nil || m.Topic != sent.Topic || m.Key != sent.Key || m.ContentType != sent.ContentType ||
		string(m.Payload) != string(sent.Payload) || m.Headers["name"] != sent.Headers["name"] {
		s.t.breach("a handler got %.200v, and the producer has sent %.200v", *m, sent)
	}
	return sent
}
