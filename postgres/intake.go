package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ optional.Intake = (*store)(nil)

// These statements run for almost every message at a modest rate. Their arrays are in subqueries, so that the server
// keeps one plan. They commit by themselves, so a lost client leaves no transaction open.

// takeInSQL takes the arguments of insertManySQL, the receipts' name $12 and the handlers' names $13.
const takeInSQL = `
WITH gate AS (SELECT true AS open)` + throughGateSQL

// takeInMovingSQL also takes the arguments of swapAllSQL, from $14 on.
const takeInMovingSQL = `
-- Finds and locks entries like swapAll, but changes all or none. The update would miss a version that is newer
-- than the statement, so the locked one must be the visible one.
WITH locked AS MATERIALIZED (
    SELECT ARRAY(
        SELECT e.ctid FROM (SELECT unnest((SELECT $15::text[])) AS name, unnest((SELECT $16::bigint[])) AS number) AS n,
            LATERAL (SELECT ctid, number` + ofEntrySQL + ` FOR UPDATE) AS e
        WHERE e.number = n.number AND e.ctid = (SELECT ctid` + ofEntrySQL + `)) AS places
), swapped AS (
    UPDATE {control}
    SET number = ($17::bigint[])[array_position($15::text[], name)], value = ($18::text[])[array_position($15::text[], name)]
    WHERE ctid = ANY ((SELECT places FROM locked WHERE cardinality(places) = cardinality($15::text[]))::tid[])
    RETURNING 1
), gate AS (SELECT count(*) > 0 AS open FROM swapped)` + throughGateSQL

// ofEntrySQL ends a query for the entry with the name n.name.
const ofEntrySQL = ` FROM {control}, ` + thousandSQL + `
            WHERE kind = $14::text AND name BETWEEN n.name AND n.name ORDER BY name DESC LIMIT 1`

// throughGateSQL stores the messages if the gate is open, and then returns one row with the ids of those that were new.
const throughGateSQL = `, receipt AS (
    -- All receivers lock in this order.
    INSERT INTO {inbox} (consumer, message_id)
    SELECT $12::text, n.id FROM (SELECT unnest((SELECT $2::text[] FROM gate WHERE open)) AS id) AS n ORDER BY n.id COLLATE "C"
    ON CONFLICT (consumer, message_id) DO NOTHING
    RETURNING message_id AS id
), fresh AS MATERIALIZED (
    -- The array needs all receipts, so every wait ends before a message gets its seq.
    SELECT ARRAY(SELECT n.id FROM receipt AS n WHERE (
        SELECT true FROM (SELECT unnest((SELECT $13::text[])) AS name) AS h,
            LATERAL (SELECT FROM {inbox}, ` + thousandSQL + ` WHERE consumer = h.name` + ofRecordSQL + `) AS handled
        LIMIT 1) IS NULL) AS ids
), stored AS (
    -- Nothing joins or sorts the rows, so seq follows the order of the arrays.
    INSERT INTO {ready} (` + enqueued + `)
    SELECT lane, id::uuid, ` + envelope + `, payload, headers, revision, replay
    FROM (SELECT unnest($1::int[]), unnest((SELECT $2::text[])), unnest($3::text[]), unnest($4::text[]), unnest($5::bigint[]), unnest($6::text[]),
        unnest($7::text[]), unnest($8::bytea[]), unnest($9::text[]), unnest($10::bigint[]), unnest($11::int[])) AS m (` + enqueued + `)
    WHERE m.id = ANY ((SELECT ids FROM fresh)::text[])
)
SELECT array_to_string(ids, ' ') FROM fresh, gate WHERE open`

// TakeIn implements [optional.Intake]. Its statement breaks the rules of Citus, and has no place for delays.
func (s *store) TakeIn(ctx context.Context, db dialect.DB, in optional.Incoming) (fresh []bool, ok bool, err error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return nil, false, err
	}
	delayed := slices.ContainsFunc(in.Messages, func(m dialect.Message) bool { return m.Delay > 0 })
	if v.citus || v.relative.found() || delayed {
		return nil, false, errors.ErrUnsupported
	}
	var c columns
	for i := range in.Messages {
		c.add(&in.Messages[i])
		c.id[i] = inboxID(in.Messages[i].ID)
	}
	text, args := s.sql.takeIn, append(c.all(), in.Receipts, in.Handlers)
	if len(in.Swaps) > 0 {
		text, args = s.sql.takeInMoving, append(args, swapArgs(in.Swaps)...)
	}
	rows, err := query(ctx, s.on(db), sqlstore.One[string], text, args...)
	if err != nil || len(rows) == 0 {
		return nil, false, s.insertError(err)
	}
	stored := slices.Sorted(strings.FieldsSeq(rows[0]))
	fresh = make([]bool, len(c.id))
	for i, id := range c.id {
		_, fresh[i] = slices.BinarySearch(stored, id)
	}
	return fresh, true, nil
}

// inboxID returns an id as the inbox has it, with hyphens.
func inboxID(id [16]byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}
