package nats

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// trySettings returns the stream's settings and state, or nil if they are unknown.
// It uses a connection of its own, because the permission is optional and a denial ends a connection.
// A timeout has the same effect as a denial, until the source connects again.
func (s *Source) trySettings(ctx context.Context, cfg SourceConfig) *jetstream.StreamInfo {
	ctx, broken := context.WithCancelCause(ctx)
	defer broken(nil)
	conn, err := s.connect(ctx, broken)
	if err != nil {
		return nil
	}
	defer conn.Close()
	d := durable{SourceConfig: cfg, conn: conn}
	info, _ := d.streamInfo(ctx)
	return info
}

func (d *durable) streamInfo(ctx context.Context) (*jetstream.StreamInfo, error) {
	var answer struct {
		jetstream.StreamInfo
		Error *jetstream.APIError `json:"error"`
	}
	err := d.ask(ctx, answerTimeout, "STREAM.INFO."+d.Stream, nil, &answer)
	if err == nil && answer.Error != nil {
		err = answer.Error
	}
	if err != nil {
		return nil, fmt.Errorf("look up stream %q: %w", d.Stream, err)
	}
	return &answer.StreamInfo, nil
}

// retains reports whether the stream is known to have this retention.
func (d *durable) retains(policy jetstream.RetentionPolicy) bool {
	return d.settings != nil && d.settings.Config.Retention == policy
}

// bounds are the ends of a stream. If the user may not ask for the stream's state, they
// come from its messages, and may be too low.
type bounds struct {
	gone uint64 // the stream has no message up to this sequence
	last uint64 // the stream has reached this sequence
}

func (d *durable) bounds(ctx context.Context) (bounds, error) {
	if d.settings != nil {
		info, err := d.streamInfo(ctx)
		if err != nil {
			return bounds{}, err
		}
		return bounds{gone: minus(info.State.FirstSeq, 1), last: info.State.LastSeq}, nil
	}
	first, err := d.get(ctx, 1, ">")
	if first == nil {
		return bounds{}, err
	}
	last, err := d.lastSeq(ctx)
	return bounds{gone: first.seq - 1, last: max(first.seq, last)}, err
}

// lastSeq returns the sequence of the last message that the stream still has.
func (d *durable) lastSeq(ctx context.Context) (uint64, error) {
	m, err := d.load(ctx, map[string]any{"last_by_subj": ">"})
	if err != nil {
		return 0, err
	}
	if m != nil {
		return m.seq, nil
	}
	// The server finds none if it has removed the newest message.
	return d.search(ctx, func(*message) bool { return true })
}

// seqAt returns the sequence after the stream's last message from before t. It returns 0 for the zero time.
func (d *durable) seqAt(ctx context.Context, t time.Time) (uint64, error) {
	if t.IsZero() {
		return 0, nil
	}
	seq, err := d.search(ctx, func(m *message) bool { return m.time.Before(t) })
	return seq + 1, err
}

// search returns the sequence of the last message that is early, or 0. The early messages must come first.
func (d *durable) search(ctx context.Context, early func(*message) bool) (uint64, error) {
	low, high := uint64(1), uint64(math.MaxInt64)
	for low < high {
		middle := low + (high-low)/2
		m, err := d.get(ctx, middle, ">")
		switch {
		case err != nil:
			return 0, err
		case m != nil && early(m):
			low = m.seq + 1
		default:
			high = middle
		}
	}
	return low - 1, nil
}

// get returns the stream's first message from seq on that matches filter, or nil.
func (d *durable) get(ctx context.Context, seq uint64, filter string) (*message, error) {
	return d.load(ctx, map[string]any{"seq": max(seq, 1), "next_by_subj": filter})
}

// load returns a message of the stream, or nil. It asks the stream's leader. The client's own GetMsg may ask a replica, which can lag.
func (d *durable) load(ctx context.Context, request map[string]any) (*message, error) {
	var answer struct {
		Message struct {
			Subject    string
			Seq        uint64
			Hdrs, Data []byte
			Time       time.Time
		}
		Error *jetstream.APIError
	}
	err := d.ask(ctx, readTimeout, "STREAM.MSG.GET."+d.Stream, request, &answer)
	if err == nil && answer.Error != nil {
		err = answer.Error
	}
	switch {
	case errors.Is(err, jetstream.ErrMsgNotFound):
		return nil, nil //nolint:nilnil // no message is no error
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return nil, fmt.Errorf("there is no stream %q: create it (nats stream add %[1]s %s), or correct the name", d.Stream, ageFlag)
	case err != nil:
		return nil, fmt.Errorf("read stream %q: %w", d.Stream, err)
	}
	m := &answer.Message
	var header nats.Header
	if len(m.Hdrs) > 0 {
		header, _ = nats.DecodeHeadersMsg(m.Hdrs) // a delivery also comes without headers if they are malformed
	}
	return &message{Msg: &nats.Msg{Subject: m.Subject, Header: header, Data: m.Data}, seq: m.Seq, time: m.Time}, nil
}

// minus returns a-b, or 0 if b is larger.
func minus(a, b uint64) uint64 { return a - min(a, b) }
