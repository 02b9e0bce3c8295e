package oracle

import "github.com/outbox-suite/outbox/internal/engines/sqlstore"

// The columns of a message. routines.go has a list of its own, so that a change here alters no released routine.
const (
	// envelope lists the small columns that a producer writes, a copy keeps and a relay reads, all unchanged.
	envelope = `topic, key, key_hash, type, content_type`
	// enqueued lists the columns that a producer writes, except headers and payload, which must come last.
	enqueued = `lane, id, ` + envelope + `, revision, replay, payload_empty`
	// content lists the columns that ready, parked and done share, except seq.
	content = `lane, id, ` + envelope + `, created_at, revision, replay, payload_empty, headers, payload`
)

func envelopeOf(alias string) string { return sqlstore.Aliased(alias, envelope) }

func contentOf(alias string) string { return sqlstore.Aliased(alias, content) }
