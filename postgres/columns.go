package postgres

import "github.com/outbox-suite/outbox/internal/engines/sqlstore"

// The columns of a message. No statement has * in their place, because a table may have a user's columns too.
// routines.go has a list of its own, so that a change here alters no released routine.
const (
	// envelope lists the small columns that a producer writes, a copy keeps and a relay reads, all unchanged.
	envelope = `topic, key, key_hash, type, content_type`
	// enqueued lists the columns that a producer writes.
	enqueued = `lane, id, ` + envelope + `, payload, headers, revision, replay`
	// content lists the columns that ready, parked and done share, except lane and seq.
	content = `id, ` + envelope + `, payload, headers, created_at, revision, replay`
	// placed lists all the columns that ready, parked and done share.
	placed = `lane, seq, ` + content
)

func envelopeOf(alias string) string { return sqlstore.Aliased(alias, envelope) }

func contentOf(alias string) string { return sqlstore.Aliased(alias, content) }
