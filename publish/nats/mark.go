package nats

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// A mark is a consumer's position in a stream. Its times are the server's, in Unix nanoseconds, or 0 if they are unknown.
type mark struct {
	seq    uint64 // each message up to this stream sequence is stored or reported
	number uint64 // and so is each of the durable's deliveries up to this number
	stamp  int64  // the time of the message at seq; if that was gone, a time that no earlier message exceeds
	stream int64  // when the stream was created
	pulled uint64 // the last sequence that the durable has delivered to one of the consumer's instances
	peak   uint64 // the sequence from which an operator has rewound the consumer
	tag    string // names the filter that was in use at seq; "" if unknown
	// direct is the sequence up to which the durable may have gone by another filter. So its messages are read from the stream.
	direct uint64
}

const noteFormat = "delivery=%d time=%d stream=%d pulled=%d peak=%d"

// filterFormat follows [noteFormat] if a mark has a tag.
const filterFormat = " filter=%s direct=%d"

func markOf(p position.Position) (mark, error) {
	var m mark
	_, err := fmt.Sscanf(p.Offset+" "+p.Note, "%d "+noteFormat, &m.seq, &m.number, &m.stamp, &m.stream, &m.pulled, &m.peak)
	if err != nil {
		return m, fmt.Errorf("the position in stream %q is damaged: %w: stop the receivers, and run %s", p.Topic, err, shell.Suggest("skip", "--topic "+shell.Quote(p.Topic)))
	}
	if i := strings.Index(p.Note, " filter="); i >= 0 {
		_, _ = fmt.Sscanf(p.Note[i:], filterFormat, &m.tag, &m.direct) // a mark is valid without them
	}
	return m, nil
}

func (m mark) offset() string { return strconv.FormatUint(m.seq, 10) }

// reached returns the sequence up to which the stream may drop messages without a loss.
func (m mark) reached() uint64 { return max(m.seq, m.peak) }

// past returns m, moved to the last of the sorted messages if that is later.
func (m mark) past(batch []*message) mark {
	if len(batch) == 0 {
		return m
	}
	last := batch[len(batch)-1]
	if last.seq > m.seq {
		m.seq, m.stamp = last.seq, last.time.UnixNano()
	}
	if last.number > 0 {
		m.pulled = last.seq
	}
	return m
}

// unseen returns at most how many messages after m the durable has delivered and counts as acknowledged.
// Its sequence also rises with other subjects and purges, and its number with redeliveries.
func (m mark) unseen(info *jetstream.ConsumerInfo) uint64 {
	return min(minus(info.AckFloor.Stream, m.seq), minus(info.AckFloor.Consumer, m.number))
}

// matches reports whether a durable's counters are where m has left them. That identifies the durable when its time
// of creation does not: a single server changes that time if the durable is edited between two restarts.
func (m mark) matches(info *jetstream.ConsumerInfo) bool {
	hasDelivered := m.number > 0 && info.Delivered.Consumer >= m.number && info.Delivered.Stream >= m.pulled
	return hasDelivered && beforeStart(info) < m.seq && m.unseen(info) == 0
}

// key names the durable's position. Its incarnation is the durable's, because every user may ask for that,
// and a new stream has a new durable. See [reader.enter] for a new durable in the same stream.
func (d *durable) key() position.Key {
	return position.Key{
		Broker: "nats", Group: position.Name(d.Durable), Topic: position.Name(d.Stream),
		Incarnation: d.created.UTC().Format(time.RFC3339Nano),
	}
}

// move returns the move of the durable's position from an offset to a mark.
func (r *reader) move(from string, to mark) position.Move {
	if r.settings != nil {
		to.stream = r.settings.Created.UnixNano()
	}
	note := fmt.Sprintf(noteFormat, to.number, to.stamp, to.stream, to.pulled, to.peak)
	if to.tag != "" {
		note += fmt.Sprintf(filterFormat, to.tag, to.direct)
	}
	return position.Move{Key: r.key(), From: from, To: to.offset(), Note: note, Asked: r.asked}
}

// shift returns m at another sequence.
func (d *durable) shift(ctx context.Context, m mark, seq uint64) (mark, error) {
	if seq == m.seq {
		return m, nil
	}
	m.seq = seq
	next, err := d.get(ctx, seq, ">")
	if err != nil {
		return m, err
	}
	if next != nil {
		m.stamp = next.time.UnixNano()
		return m, nil
	}
	info, err := d.info(ctx)
	if err != nil {
		return m, err
	}
	m.stamp = 0
	if seq > beforeStart(info) && !info.TimeStamp.IsZero() { // a start may lie in the future
		m.stamp = info.TimeStamp.UnixNano()
	}
	return m, nil
}

// recognizes reports whether m is known to be a place in this stream. A mirror has the sequences and times of its origin.
func (d *durable) recognizes(ctx context.Context, m mark) (bool, error) {
	if d.settings != nil && d.settings.Created.UnixNano() == m.stream {
		return true, nil
	}
	found, err := d.get(ctx, m.seq, ">")
	if found == nil {
		return false, err
	}
	return found.time.UnixNano() == m.stamp, nil
}

// reused reports whether the stream has given sequences up to m to newer messages. It does that after it has lost its end.
func (d *durable) reused(ctx context.Context, m mark, stream bounds) (bool, error) {
	if m.stamp == 0 || m.seq <= stream.gone {
		return false, nil
	}
	for _, seq := range []uint64{min(m.seq, stream.last), stream.gone + 1} {
		found, err := d.get(ctx, seq, ">")
		if err != nil {
			return false, err
		}
		if found != nil && found.seq <= m.seq {
			return found.time.UnixNano() > m.stamp, nil
		}
	}
	return false, nil
}
