// Package followup derives the ids of the messages that a handler enqueues in its transaction. If a failover
// makes the handler run again, its follow-ups then have the same ids, and their consumers drop them.
//
// Another release may repeat the run, so never change what goes into an id.
package followup

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqltx"
)

// A Cause is a message and the handler that runs for it.
type Cause struct {
	Inbox    dialect.Tables
	Consumer string
	// Group and Source tell apart consumers of one name, such as those of two tenants.
	Group, Source string
	// Grouped reports whether a broker gives each message to only one consumer with that Group and Source. Otherwise
	// another database may handle the same cause, and only their content tells its follow-ups from ours.
	Grouped bool
	Handler int // its index among the handlers of the message's type
	ID      [16]byte
	Edit    string // the payload, if an operator has edited it
}

// A Kind holds the parts of a follow-up that always go into its id.
type Kind struct {
	Outbox           dialect.Tables
	Topic, Type, Key string
	HasKey           bool
}

// An Attempt is one attempt at a transaction, with its repeats. The zero value is ready for use.
type Attempt struct{ taken atomic.Bool }

// Taken reports whether an outbox has refused a derived id. An earlier run has then committed here, and its follow-up
// still waits. The caller should repeat the transaction, which gets random ids.
func (a *Attempt) Taken() bool { return a.taken.Load() }

// runs maps the identity of a transaction to its *Run. A context would not do, because handlers
// also pass theirs to other transactions.
var runs sync.Map

// Start begins a handler's run in tx. Call end when the handler returns.
func (a *Attempt) Start(tx dialect.Tx, cause Cause) (end func()) {
	key := sqltx.Identity(tx)
	if key == nil || a.Taken() {
		return func() {}
	}
	runs.Store(key, &Run{attempt: a, cause: cause, counts: map[Kind]int{}})
	return func() { runs.Delete(key) }
}

// A Run is one call of a handler. It is safe for concurrent use.
type Run struct {
	attempt *Attempt
	cause   Cause

	mu     sync.Mutex
	counts map[Kind]int
}

// In returns the run that is under way in tx, or nil.
func In(tx dialect.Tx) *Run {
	found, _ := runs.Load(sqltx.Identity(tx))
	r, _ := found.(*Run)
	return r
}

// MarkTaken notes that an outbox has refused one of the run's ids as a duplicate.
func (r *Run) MarkTaken() { r.attempt.taken.Store(true) }

// NextID returns the id of the next follow-up of a kind, as a version 7 UUID. Each kind is counted
// separately, so a run that skips or reorders some kinds gives the others the same ids.
//
// The payload and the headers often depend on the time, so they count only if the cause is not Grouped.
func (r *Run) NextID(k Kind, payload []byte, headers map[string]string) [16]byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts[k]++
	c := &r.cause
	parts := []string{
		c.Inbox.Schema, c.Inbox.Prefix, c.Consumer, c.Group, c.Source, strconv.Itoa(c.Handler), string(c.ID[:]), c.Edit,
		k.Outbox.Schema, k.Outbox.Prefix, k.Topic, k.Type, k.Key, strconv.FormatBool(k.HasKey), strconv.Itoa(r.counts[k]),
	}
	if !c.Grouped {
		parts = append(parts, string(payload))
		for _, name := range slices.Sorted(maps.Keys(headers)) {
			parts = append(parts, name, headers[name])
		}
	}
	id := hash(parts)
	if version := c.ID[6] >> 4; version == 7 {
		copy(id[:6], c.ID[:6]) // the cause's time keeps new ids together in an index
	}
	id[6] = id[6]&0x0f | 0x70 // the version
	id[8] = id[8]&0x3f | 0x80 // the variant
	return id
}

// hash returns the first half of the SHA-256 of the parts, each preceded by its length.
func hash(parts []string) [16]byte {
	var all []byte
	for _, part := range parts {
		all = binary.AppendUvarint(all, uint64(len(part)))
		all = append(all, part...)
	}
	sum := sha256.Sum256(all)
	return [16]byte(sum[:16])
}
