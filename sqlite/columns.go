package sqlite

import "github.com/outbox-suite/outbox/internal/engines/sqlstore"

// The columns of a message.
const (
	// envelope lists the small columns that a producer writes, a copy keeps and a relay reads, all unchanged.
	envelope = `topic, key, key_hash, type, content_type`
	// enqueued lists the columns that a producer writes.
	enqueued = `lane, id, ` + envelope + `, headers, revision, replay, payload`
	// content lists the columns that ready, parked and done share.
	content = `lane, seq, id, ` + envelope + `, headers, created_at, revision, replay, payload`
)

func envelopeOf(alias string) string { return sqlstore.Aliased(alias, envelope) }
