package shop

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
)

// In a distributed database, one node can fail while the server still answers. Calls to that node's outboxes
// could wait for long, and fill the pool. So those members are cut off: they hold no connection and no slot, and get no checks.

// probe cuts off the members whose nodes do not answer, and returns the others.
func (w *sweeper) probe(ctx context.Context, members []*Member) ([]*Member, error) {
	tables := make([]dialect.Tables, len(members))
	for i, m := range members {
		b, _ := m.bound()
		tables[i] = b.Tables()
	}
	var unreachable map[dialect.Tables]error
	if prober, ok := w.watch.(optional.Prober); ok {
		var err error
		unreachable, err = prober.Probe(ctx, tables)
		if err != nil {
			return nil, err
		}
	}
	var others []*Member
	for i, m := range members {
		if why := unreachable[tables[i]]; why != nil {
			m.cutOff(why)
			continue
		}
		if m.whyCutOff() != nil {
			m.reconnect()
		}
		others = append(others, m)
	}
	return others, nil
}

// A link lasts until a member is cut off.
type link struct {
	up  context.Context //nolint:containedctx // ends jobs that others start
	cut context.CancelCauseFunc
}

func newLink() *link {
	up, cut := context.WithCancelCause(context.Background())
	return &link{up, cut}
}

func (m *Member) cutOff(why error) {
	m.link.Load().cut(why)
	m.setErr(why)
}

// reconnect undoes cutOff. The member is served again after its next check.
func (m *Member) reconnect() {
	m.link.Store(newLink())
	m.share.setLocked(false)
	m.with(func() { m.retryAt = time.Time{} })
}

// whyCutOff returns nil unless the member is cut off.
func (m *Member) whyCutOff() error { return context.Cause(m.link.Load().up) }

// onCutOff is [context.AfterFunc] for the moment when the member is cut off.
func (m *Member) onCutOff(f func()) (stop func() bool) { return context.AfterFunc(m.link.Load().up, f) }
