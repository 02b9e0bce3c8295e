package engine

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

const viewLanesSQL = "SELECT lane, owner, epoch, lease_until - {now}, {now} - nullif(served_at, 0) FROM {lane} ORDER BY lane"

// ViewLanes implements [dialect.Viewer].
func (s *store) ViewLanes(ctx context.Context, db dialect.DB) ([]dialect.LaneState, error) {
	return query(ctx, db, func(rows *sql.Rows) (l dialect.LaneState, err error) {
		var served sql.Null[int64]
		err = rows.Scan(&l.Lane, &l.Owner, &l.Epoch, (*span)(&l.Left), &served)
		l.Served = optionalSpan(served)
		return l, err
	}, s.expand(viewLanesSQL))
}

// viewDoneSQL reads done_by_time backwards.
const viewDoneSQL = `SELECT pos, {now} - done_at, done_at - created_at, outcome = 'published' AND replay = 0
	FROM {done} ORDER BY done_at DESC, pos DESC LIMIT ?1`

// ViewDone implements [dialect.Viewer].
func (s *store) ViewDone(ctx context.Context, db dialect.DB, limit int) ([]dialect.Settled, error) {
	return query(ctx, db, func(rows *sql.Rows) (d dialect.Settled, err error) {
		err = rows.Scan(&d.Pos, (*span)(&d.Ago), (*span)(&d.Took), &d.First)
		return d, err
	}, s.expand(viewDoneSQL), limit)
}

const viewReasonsSQL = "SELECT state, topic, type, ifnull(reason, '') FROM {parked} ORDER BY pos DESC LIMIT ?1"

// ViewReasons implements [dialect.Viewer].
func (s *store) ViewReasons(ctx context.Context, db dialect.DB, limit int) ([]dialect.ParkedReason, error) {
	return query(ctx, db, func(rows *sql.Rows) (r dialect.ParkedReason, err error) {
		err = rows.Scan(&r.State, &r.Topic, &r.Type, &r.Reason)
		return r, err
	}, s.expand(viewReasonsSQL), limit)
}

// rowsOfID selects a message's rows, with one lookup in each table's index of ids.
const rowsOfID = `(SELECT 1 AS rank, seq AS pos, 'ready' AS state, seq, 0 AS attempts, NULL AS reason, ready_at AS since,
		NULL AS available_at, ` + content + ` FROM {ready} WHERE id = ?1
	UNION ALL SELECT 2, pos, state, seq, attempts, reason, parked_at, available_at, ` + content + ` FROM {parked} WHERE id = ?1
	UNION ALL SELECT 3, pos, outcome, seq, attempts, reason, done_at, NULL, ` + content + ` FROM {done} WHERE id = ?1)`

const viewMessageSQL = `SELECT state, lane, ifnull(seq, 0), topic, key, type, attempts, replay, ifnull(reason, ''),
	{now} - created_at, {now} - since, available_at - {now}, created_at FROM ` + rowsOfID

// ViewMessage implements [dialect.Viewer].
func (s *store) ViewMessage(ctx context.Context, db dialect.DB, id [16]byte) ([]dialect.Standing, error) {
	return query(ctx, db, func(rows *sql.Rows) (m dialect.Standing, err error) {
		var dueIn sql.Null[int64]
		var createdAt int64
		err = rows.Scan(&m.State, &m.Lane, &m.Seq, &m.Topic, &m.Key, &m.Type, &m.Attempts, &m.Replay, &m.Reason,
			(*span)(&m.Age), (*span)(&m.Since), &dueIn, &createdAt)
		m.DueIn, m.CreatedAt = optionalSpan(dueIn), time.UnixMicro(createdAt).UTC()
		return m, err
	}, s.expand(viewMessageSQL), id[:])
}

const viewContentSQL = `SELECT content_type, headers, ifnull(length(payload), 0), iif(?2, payload, NULL)
	FROM ` + rowsOfID + ` ORDER BY rank, pos DESC LIMIT 1`

// ViewContent implements [dialect.Viewer].
func (s *store) ViewContent(ctx context.Context, db dialect.DB, id [16]byte, payload bool) (c dialect.Content, found bool, err error) {
	err = db.QueryRowContext(ctx, s.expand(viewContentSQL), id[:], payload).Scan(&c.ContentType, &c.Headers, &c.Size, (*blob)(&c.Payload))
	if errors.Is(err, sql.ErrNoRows) {
		return c, false, nil
	}
	return c, err == nil, err
}

// viewWaitsSQL reads the rows that Outbox.Waits describes. A replay keeps its created_at, so it waits from its last failure.
var viewWaitsSQL = `SELECT topic, state, {now} - min(since) FROM (
	SELECT m.topic, 'ready' AS state, m.ready_at AS since FROM {lane} AS l CROSS JOIN {ready} AS m
	WHERE m.seq IN (SELECT seq FROM {ready} WHERE lane = l.lane ORDER BY seq LIMIT 100)
	UNION ALL
	SELECT topic, 'ready', available_at FROM {parked}
	WHERE pos IN (` + firstOfLanes("state = 'scheduled' AND available_at <= {now} ORDER BY available_at") + `)
	UNION ALL
	SELECT topic, 'retry', iif(replay = 0, created_at, parked_at) FROM {parked}
	WHERE ` + unshelved + ` AND pos IN (` + firstOfLanes(unshelved+" ORDER BY available_at") + `
		UNION ALL ` + firstOfLanes(unshelved+" ORDER BY available_at DESC") + `
		UNION ALL SELECT pos FROM (SELECT pos FROM {parked} ORDER BY pos LIMIT 1000))
) GROUP BY topic, state`

// unshelved is true for a retry that is on no shelf.
var unshelved = "state = 'retry' AND available_at < " + firstShelf

// firstOfLanes selects the positions of each lane's first 100 parked rows that meet a condition with an order.
func firstOfLanes(condition string) string {
	return `SELECT m.pos FROM {lane} AS l CROSS JOIN {parked} AS m
		WHERE m.pos IN (SELECT pos FROM {parked} WHERE lane = l.lane AND ` + condition + ` LIMIT 100)`
}

// ViewWaits implements [dialect.Viewer].
func (s *store) ViewWaits(ctx context.Context, db dialect.DB) ([]dialect.Wait, error) {
	return query(ctx, db, func(rows *sql.Rows) (w dialect.Wait, err error) {
		err = rows.Scan(&w.Topic, &w.State, (*span)(&w.Age))
		return w, err
	}, s.expand(viewWaitsSQL))
}

// viewPublishedSQL uses done_by_time.
const viewPublishedSQL = "SELECT id FROM {done} WHERE done_at >= {now} - ?1 AND outcome = 'published' ORDER BY done_at, pos LIMIT ?2"

// ViewPublished implements [dialect.Viewer].
func (s *store) ViewPublished(ctx context.Context, db dialect.DB, within time.Duration, limit int) ([][16]byte, error) {
	return query(ctx, db, func(rows *sql.Rows) (id [16]byte, err error) {
		var stored []byte
		err = rows.Scan(&stored)
		copy(id[:], stored)
		return id, err
	}, s.expand(viewPublishedSQL), micros(within), limit)
}
