package sqlite

import (
	"encoding/hex"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// condition is a filter as SQL, to be appended to a WHERE clause.
type condition struct {
	text string
	args []any
}

func (c *condition) and(text string, args ...any) {
	c.text += text
	c.args = append(c.args, args...)
}

// A filter's conditions are appended to the statements of operator.go, repair.go and replay.go. Those on id and key have
// indexes.
const (
	hasIDSQL       = ` AND id IN (SELECT unhex(value) FROM json_each(?))`
	hasKeySQL      = ` AND lane = ? AND key_hash = ? AND key = ?`
	hasPosSQL      = ` AND pos = ?`
	hasTopicSQL    = ` AND topic = ?`
	hasTypeSQL     = ` AND type = ?`
	hasStateSQL    = ` AND state IN (SELECT value FROM json_each(?))`
	hasOutcomeSQL  = ` AND outcome = ?`
	isOlderSQL     = ` AND created_at <= ` + now + ` - ?`
	notShelvedSQL  = ` AND (state <> 'retry' OR available_at < ` + firstShelf + `)`
	onlyShelvedSQL = ` AND (state <> 'retry' OR available_at >= ` + firstShelf + `)`
	requeueableSQL = ` AND (state = 'dead' OR (state IN ('scheduled', 'retry') AND available_at > ` + now + `))`
)

// content returns the filter's conditions on id, key, topic and type. set reports whether there is any, or filter.All
// is true.
func (s *store) content(filter dialect.Filter) (c condition, set bool) {
	if len(filter.IDs) > 0 {
		ids := make([]string, len(filter.IDs))
		for i, id := range filter.IDs {
			ids[i] = hex.EncodeToString(id[:])
		}
		c.and(hasIDSQL, sqlstore.JSON(ids))
	}
	if filter.Key.Valid {
		hash := dialect.KeyHash(filter.Key.V)
		c.and(hasKeySQL, dialect.LaneOfKey(hash, s.tables.Lanes), hash, filter.Key.V)
	}
	if filter.Topic != "" {
		c.and(hasTopicSQL, filter.Topic)
	}
	if filter.Type != "" {
		c.and(hasTypeSQL, filter.Type)
	}
	return c, filter.All || c.text != ""
}

// waiting returns the conditions that ready and parked messages share.
func (s *store) waiting(filter dialect.Filter) (c condition, set bool) {
	c, set = s.content(filter)
	if filter.OlderThan > 0 {
		c.and(isOlderSQL, filter.OlderThan.Microseconds())
	}
	return c, set || c.text != ""
}

// ofParked returns the conditions on parked messages. ok is false if the filter is empty or
// sets a field that only done messages have.
func (s *store) ofParked(filter dialect.Filter) (c condition, ok bool) {
	c, ok = s.waiting(filter)
	if filter.Pos != 0 {
		c.and(hasPosSQL, filter.Pos)
	}
	states := filter.States
	switch retry, shelved := slices.Contains(states, dialect.Retry), slices.Contains(states, dialect.Shelved); {
	case retry && !shelved:
		c.and(notShelvedSQL)
	case shelved && !retry:
		c.and(onlyShelvedSQL)
		states = append(slices.Clone(states), dialect.Retry)
	}
	if len(states) > 0 {
		c.and(hasStateSQL, sqlstore.JSON(states))
		ok = true
	}
	return c, ok && filter.DoneWithin == 0 && filter.DoneBefore == 0
}

var isExpiredSQL = ` AND outcome = 'discarded' AND ` + reasons.IsExpired(`reason`)

// ofDone returns the conditions on done messages, without the time bounds. ok is false if
// the filter is empty or sets a field that only parked messages have.
func (s *store) ofDone(filter dialect.Filter) (c condition, ok bool) {
	c, ok = s.content(filter)
	if filter.Outcome == dialect.Expired {
		c.and(isExpiredSQL)
	} else if filter.Outcome != "" {
		c.and(hasOutcomeSQL, filter.Outcome)
	}
	c.and(" AND " + notErased)
	return c, (ok || filter.DoneWithin > 0 || filter.DoneBefore > 0) && len(filter.States) == 0
}
