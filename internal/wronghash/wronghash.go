// Package wronghash carries the news of a wrong key hash from a relay to status and the page.
//
// The relay leaves a note: an entry in the list of running relays, with a name that describes one message. Every
// relay may write that table and every operator may read it, and an entry expires by itself. So a note needs no
// schema step and no grant, and its cost does not depend on the number of messages. Programs that do not know notes list
// one as an idle relay, so its name explains itself.
package wronghash

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlroutine"
)

// Lasts is how long a note lasts. It is long enough to show the mistake of a nightly job.
const Lasts = 24 * time.Hour

// A note's name is start, the message's id, middle and its topic.
const start, middle = "(no relay) wrong key_hash in ", " of "

// maxTopic keeps a note's name within the 128 bytes of a relay's name.
const maxTopic = 128 - len(start) - 36 - len(middle)

// Note returns the name of the note about a message.
func Note(id, topic string) string {
	if len(topic) > maxTopic {
		topic = topic[:maxTopic-len("…")] + "…"
	}
	return start + id + middle + strings.ToValidUTF8(topic, "")
}

// IsNote reports whether an entry in the list of relays is a note.
func IsNote(entry dialect.RelayState) bool { return strings.HasPrefix(entry.Owner, start) }

// Leave writes a note and deletes the earlier ones. It lists those first, so that two relays do not delete each other's.
func Leave(ctx context.Context, roster dialect.Roster, db dialect.DB, note string) error {
	earlier, err := roster.Relays(ctx, db)
	if err == nil {
		err = roster.Announce(ctx, db, note, Lasts)
	}
	for _, entry := range earlier {
		if err == nil && IsNote(entry) && entry.Owner != note {
			err = roster.Withdraw(ctx, db, entry.Owner)
		}
	}
	return err
}

// Warnings returns a warning about the newest note, if there is one. It returns none if the list cannot be read,
// because its callers report that when they list the relays.
func Warnings(ctx context.Context, store dialect.Store, db dialect.DB, prefix string) []string {
	roster, ok := dialect.As[dialect.Roster](store)
	if !ok {
		return nil
	}
	list, err := roster.Relays(ctx, db)
	if list = slices.DeleteFunc(list, func(entry dialect.RelayState) bool { return !IsNote(entry) }); err != nil || len(list) == 0 {
		return nil
	}
	newest := slices.MinFunc(list, func(a, b dialect.RelayState) int { return cmp.Compare(a.Seen, b.Seen) })
	id, topic, _ := strings.Cut(strings.TrimPrefix(newest.Owner, start), middle)
	return []string{fmt.Sprintf("a relay found a wrong key_hash %v ago, in message %.36s of topic %q, so its key may be published out of order: %s; "+
		"this warning ends a day after the last such message", newest.Seen.Round(time.Second), id, topic, Remedy(store, prefix))}
}

// Remedy says how to repair a producer. It names the routine only if the engine has one.
func Remedy(store dialect.Store, prefix string) string {
	const fix = "fix the producer's hash as docs/producers.md says"
	if _, ok := sqlroutine.Of(store); ok {
		return "enqueue with the routine " + prefix + "_enqueue, or " + fix
	}
	return fix
}
