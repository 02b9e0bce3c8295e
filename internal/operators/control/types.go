package control

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

// typesKind is the kind of the entries that list the digests of handled types. The instances of one release share theirs.
// The number is the time of the last announcement, in Unix microseconds.
const typesKind = "types"

const (
	// AnnounceEvery is how often a running instance calls [Announce].
	AnnounceEvery = time.Minute
	// AnnouncementLasts is how long a type counts as handled after that. It covers an instance's restart.
	AnnouncementLasts = 5 * time.Minute
)

// Announce records that an instance handles some types. It deletes the announcements that have ended.
func Announce(ctx context.Context, e *engine.Engine, db dialect.DB, types []string) error {
	now, err := e.Clock(ctx, db)
	if err != nil {
		return err
	}
	entries, err := e.Entries(ctx, db, typesKind)
	if err != nil {
		return err
	}
	var digests []string
	for _, name := range types {
		digests = append(digests, frozen.Digest(name))
	}
	slices.Sort(digests)
	next := make(map[string]dialect.Entry)
	for _, old := range entries {
		if now.Sub(time.UnixMicro(old.Number)).Abs() >= AnnouncementLasts { // the clock may have been set back
			next[old.Name] = dialect.Entry{Kind: typesKind, Name: old.Name}
		}
	}
	const perEntry = 100
	for some := range slices.Chunk(digests, perEntry) {
		value := strings.Join(some, " ")
		name := frozen.Digest(value)
		if now.Sub(time.UnixMicro(number(entries, name))).Abs() >= AnnounceEvery/2 { // otherwise another instance has just done it
			next[name] = dialect.Entry{Kind: typesKind, Name: name, Value: value, Number: now.UnixMicro()}
		}
	}
	for name, entry := range next {
		if _, err := e.Swap(ctx, db, number(entries, name), entry); err != nil { // if it has changed, that is as good
			return err
		}
	}
	return nil
}

// Announced holds the types that instances have lately announced.
type Announced map[string]bool

// Has reports whether an instance has announced a type.
func (a Announced) Has(messageType string) bool { return a[frozen.Digest(messageType)] }

// ReadAnnounced returns the announcements that have lasted until a time of the database's clock.
func ReadAnnounced(ctx context.Context, c dialect.Controller, db dialect.DB, at time.Time) (Announced, error) {
	entries, err := c.Entries(ctx, db, typesKind)
	all := make(Announced)
	for _, e := range entries {
		for digest := range strings.FieldsSeq(e.Value) {
			all[digest] = all[digest] || at.Sub(time.UnixMicro(e.Number)) < AnnouncementLasts
		}
	}
	return all, err
}
