package nats

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/publish/internal/track"
	"github.com/outbox-suite/outbox/receive"
)

// A ledger says how far the consumer has read each subject that its durable has ever had. A position passes
// the messages of all other subjects, so it cannot tell that.
//
// Each line is a row beside the position, where it survives a release that rewrites the position's note.
// A batch need not write the lines: a line that has the position's tag has come as far as the position.
type ledger struct {
	tracker *track.Tracker
	key     position.Key // the position's
	asked   time.Time    // see [position.Move]
	rows    map[string]position.Position
	lines   map[string]line // by subject, which may have wildcards
}

// A line says that a subject's messages up to seq are stored.
type line struct {
	seq uint64
	tag string // names the filter under which the line follows the position; "" if it does not follow
}

const (
	// origin names the line up to which the consumer wants no message, because of its start or a skip.
	origin = ""
	// unsure is the tag of an origin that may only be where a vanished durable was restored.
	unsure = "unsure"
)

// tagOf returns a short name for a sorted filter.
func tagOf(filters []string) string {
	sum := sha256.Sum256([]byte(strings.Join(filters, " ")))
	return fmt.Sprintf("%x", sum[:8])
}

// lineKey returns the key of a subject's line beside a position.
func lineKey(key position.Key, subject string) position.Key {
	key.Partition = position.Aside
	key.Incarnation += " " + tagOf([]string{subject})
	return key
}

// parseLine returns the line in a row, and the key of its position. It reports false for any other row.
func parseLine(p position.Position) (owner position.Key, subject string, l line, ok bool) {
	owner = p.Key
	owner.Partition = 0
	owner.Incarnation, _, _ = strings.Cut(p.Incarnation, " ")
	tag, escaped, _ := strings.Cut(p.Note, " ")
	subject, _ = url.QueryUnescape(escaped) // the key checks it
	seq, err := strconv.ParseUint(p.Offset, 10, 64)
	return owner, subject, line{seq, tag}, err == nil && p.Key == lineKey(owner, subject)
}

func (r *reader) readLedger(all position.Snapshot) *ledger {
	l := &ledger{tracker: r.tracker, key: r.key(), asked: r.asked, rows: make(map[string]position.Position), lines: make(map[string]line)}
	for _, p := range all.Positions {
		if owner, subject, found, ok := parseLine(p); ok && owner == l.key {
			l.rows[subject], l.lines[subject] = p, found
		}
	}
	return l
}

// save creates the new lines, and the origin last: it shows that a new ledger is whole.
// It then stores the deliveries, the changed lines and the moves in one transaction.
func (l *ledger) save(ctx context.Context, deliveries []receive.Delivery, moves ...position.Move) error {
	var created []position.Move
	rows := maps.Clone(l.rows)
	for _, subject := range slices.Backward(slices.Sorted(maps.Keys(l.lines))) {
		old, now := l.rows[subject], l.lines[subject]
		move := position.Move{
			Key: lineKey(l.key, subject), From: old.Offset, To: strconv.FormatUint(now.seq, 10), Note: now.tag + " " + url.QueryEscape(subject),
			Asked: l.asked,
		}
		switch {
		case move.From == "":
			created = append(created, move)
		case move.To != old.Offset, move.Note != old.Note, old.Skip:
			moves = append(moves, move)
		}
		rows[subject] = position.Position{Offset: move.To, Note: move.Note}
	}
	l.rows = rows
	if len(created) > 0 {
		if err := l.tracker.Move(ctx, created...); err != nil {
			return err
		}
	}
	if len(moves) == 0 {
		return nil
	}
	return l.tracker.Store(ctx, deliveries, moves...)
}

// follow moves the lines that follow a mark to it. It takes the others back if the mark has gone back behind them.
func (l *ledger) follow(at mark) {
	for subject, line := range l.lines {
		if line.seq > at.seq || at.tag != "" && line.tag == at.tag {
			line.seq = at.seq
			l.lines[subject] = line
		}
	}
}

// following returns the subjects that the consumer has read last, sorted.
func (l *ledger) following() (subjects []string) {
	for subject, line := range l.lines {
		if subject != origin && line.tag != "" {
			subjects = append(subjects, subject)
		}
	}
	slices.Sort(subjects)
	return subjects
}

// setFilter lets the lines of a filter follow the position from seq on, and no others.
func (l *ledger) setFilter(filters []string, seq uint64) {
	for _, subject := range l.following() {
		l.lines[subject] = line{seq: l.lines[subject].seq}
	}
	for _, subject := range filters {
		l.lines[subject] = line{seq, tagOf(filters)}
	}
}

// hasFilter reports whether a mark and the lines both stand for this filter.
func (l *ledger) hasFilter(filters []string, at mark) bool {
	tag := tagOf(filters)
	return at.tag == tag && !slices.ContainsFunc(filters, func(subject string) bool { return l.lines[subject].tag != tag })
}

// kept returns the subjects that the consumer has read last and that a filter still takes, sorted.
func (l *ledger) kept(filters []string) []string {
	old := l.following()
	both := slices.DeleteFunc(slices.Concat(old, filters), func(subject string) bool { return !takes(old, subject) || !takes(filters, subject) })
	slices.Sort(both)
	return slices.Compact(both)
}

// widens reports whether a filter takes a subject that the consumer has not read last. Without lines, that is unknown.
func (l *ledger) widens(filters []string) bool {
	old := l.following()
	return len(l.lines) > 0 && slices.ContainsFunc(filters, func(subject string) bool { return !takes(old, subject) })
}

// stored returns the sequence up to which all messages of a subject are stored. The subject may have wildcards.
func (l *ledger) stored(subject string) (seq uint64) {
	for pattern, line := range l.lines {
		if pattern != origin && within(subject, pattern) {
			seq = max(seq, line.seq)
		}
	}
	return seq
}

// lagging returns the subjects of a filter that lack messages after low and up to end, and the sequence before the first.
func (l *ledger) lagging(filters []string, low, end uint64) (subjects []string, from uint64) {
	from = end
	for _, subject := range filters {
		if seq := max(l.stored(subject), low); seq < end {
			subjects = append(subjects, subject)
			from = min(from, seq)
		}
	}
	return subjects, from
}
