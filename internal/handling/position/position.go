// Package position keeps how far a consumer has read a broker's log. A position lives in the consumer's database, and
// moves in the transaction that stores its messages. So a database that loses commits loses their positions too.
// table.go stores them in the control table. memory.go serves a source that runs without a receiver.
// subscribed.go has what others must know about a subscription's positions.
package position

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"time"
	"unicode"

	"github.com/outbox-suite/outbox/internal/helpers/text"
)

// A Key names one log and its reader. Pass each text that a user has chosen through [Name].
//
// A position belongs to one incarnation of a log. A broker's address would not identify that: addresses change, and
// two brokers may feed one outbox under the same names.
type Key struct {
	Broker    string `json:"broker"`
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Incarnation distinguishes the log from others of the same name: a mirror, another cluster's, or one that was created anew.
	Incarnation string `json:"incarnation,omitempty"`
}

// Aside is the partition of a row that is no position. A source keeps it beside one, and operators do not see it.
const Aside = -1

// maxName is the most bytes in a text of a [Key].
const maxName = 255

// Name returns s in a form that a [Key] can hold. It changes only long and unusual names.
func Name(s string) string {
	needsEscape := func(r rune) bool {
		return r == unicode.ReplacementChar || !unicode.IsPrint(r) || strings.ContainsRune(`"\<>&`, r)
	}
	if strings.ContainsFunc(s, needsEscape) {
		s = url.QueryEscape(s)
	}
	return text.Fit(s, maxName)
}

// A Position says that every message of a log up to an offset is stored, reported as lost, or skipped on purpose.
type Position struct {
	Key
	// Offset is in the broker's own notation. It is never empty.
	Offset string `json:"offset"`
	// Note holds what else the source knows about the offset, in at most 300 bytes of plain ASCII.
	Note string `json:"note,omitempty"`
	// Reader is the subscription that has last moved the position. It is empty for other sources, and for 0.9.0.
	Reader Reader `json:"reader,omitempty"`
	// Moved is when the position was last written, by the database's clock. But see [Move.Asked].
	Moved time.Time `json:"moved"`
	// Skip reports whether an operator has told the consumer to go on where its group is. The next move clears it.
	// A restore can bring it back, so it covers only the messages from before Moved.
	Skip bool `json:"skip,omitempty"`
	// Undecided reports whether another program has moved the group ahead. Nobody knows whether it has handled the
	// messages in between, so the source waits until an operator sets Skip or Reread.
	Undecided bool `json:"undecided,omitempty"`
	// Reread reports whether an operator has told the consumer to read those messages. The next move clears it.
	Reread bool `json:"reread,omitempty"`
	// Stale reports whether a receiver that keeps no positions may have stored later messages. The inbox may
	// have forgotten those, so the source must go on where the group is. A move clears it, once that receiver has stopped.
	Stale bool `json:"-"`
}

// Waits reports whether the source must wait for an operator.
func (p Position) Waits() bool { return p.Undecided && !p.Stale }

// Stay returns a move that keeps the offset and the note, and sets or clears Undecided.
func (p Position) Stay(undecided bool) Move {
	return Move{Key: p.Key, From: p.Offset, To: p.Offset, Note: p.Note, Undecided: undecided}
}

// A Move changes a position, provided that it is at the offset From. An empty From creates the position, and an
// empty To deletes it. To may equal From, or lie before it.
type Move struct {
	Key
	From, To  string
	Note      string
	Reader    Reader
	Undecided bool
	// Asked is when the source last asked where the group is. If a receiver without positions has run since, the
	// position gets this time and so stays stale. Leave it zero if no other receiver can read the partition.
	Asked time.Time
}

// result returns the position that the move leaves.
func (m Move) result(moved time.Time) Position {
	return Position{Key: m.Key, Offset: m.To, Note: m.Note, Reader: m.Reader, Undecided: m.Undecided, Moved: moved}
}

// Apply makes the move in a map of positions, or fails with [ErrElsewhere].
func (m Move) Apply(positions map[Key]Position) error {
	switch {
	case positions[m.Key].Offset != m.From:
		return ErrElsewhere
	case m.To == "":
		delete(positions, m.Key)
	default:
		positions[m.Key] = m.result(time.Now())
	}
	return nil
}

// ErrElsewhere is the error of a [Move] whose position is not at From. Another instance has moved it, or
// the database has lost commits.
var ErrElsewhere = errors.New("the consumer's position is not where the batch begins")

// A Snapshot is what a consumer's database knows about its reading.
type Snapshot struct {
	// Positions holds the positions of all of the consumer's sources.
	Positions map[Key]Position
	// Owners names the receivers that have reported to this database in about the last day. A running receiver
	// reports every five seconds.
	Owners []string
	// Receivers holds what those have reported.
	Receivers []Receiver
}

// A Keeper holds the positions for one instance of a consumer. It is safe for concurrent use.
type Keeper interface {
	// Owner names the instance.
	Owner() string
	// Read reads the database.
	Read(ctx context.Context) (Snapshot, error)
	// Move moves positions that pass no message. After an error, some of the moves may be done.
	Move(ctx context.Context, moves ...Move) error
	// First returns the first position that this process has known under a key. If the
	// database has since lost that key, the source goes on from there.
	First(key Key) (Position, bool)
}
