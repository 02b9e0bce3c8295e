package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
)

// report passes the whole group's lag to the sink, and reports another consumer in the group.
// A partition without a leader only makes the lag unknown.
func (m *member) report(ctx context.Context, l layout) error {
	asking, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	committed, err := m.committed(asking, l)
	if is(err, kerr.GroupAuthorizationFailed) {
		return err
	}
	lag := int64(-1)
	if err == nil {
		lag = m.lag(asking, committed)
	}
	if ctx.Err() != nil {
		return nil // the caller sees that ctx has ended
	}
	if err := m.lost(ctx, m.shared(committed)); err != nil {
		return err
	}
	m.sink.Waiting(lag)
	return nil
}

// lag returns the number of offsets that the group has yet to read, or -1.
//
// It is not 0 before every partition has an offset. So once a consumer has caught up, a missing offset has vanished.
func (m *member) lag(ctx context.Context, committed positions) int64 {
	starts, startErr := m.list(ctx, each(committed, oldest))
	ends, endErr := m.list(ctx, each(committed, newest))
	complete := true
	usable := make(positions)
	for p, at := range committed {
		complete = complete && at.offset >= 0
		if at.offset > ends[p] && !m.isForeign(p, at) { // out of range
			at = position{offset: -1}
		}
		usable[p] = at
	}
	moved, err := m.place(ctx, usable, m.memory.Past())
	var lag int64
	for p, at := range usable {
		if offset, ok := moved[p]; ok {
			at.offset = offset
		}
		lag += max(0, ends[p]-max(starts[p], at.offset))
	}
	if errors.Join(startErr, endErr, err) != nil || lag == 0 && !complete {
		return -1
	}
	return lag
}
