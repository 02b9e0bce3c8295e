package selection

import (
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/control"
	"github.com/outbox-suite/outbox/internal/frozen"
)

// Rest says what keeps relays from sending a parked message.
type Rest struct {
	// Unpaused is a retry that a relay may read, and the message with it. It is nil if the message is at rest.
	Unpaused *Row
	// ByPause is set if the message is at rest only once the relays have confirmed the rules with this Stamp.
	ByPause bool
	Stamp   int64
	// Gone is set if the message is no longer in its state.
	Gone bool
	// BehindTried is set if the message is held behind one that was tried.
	BehindTried bool
}

// RestOf finds out whether a relay can be sending a parked message. A relay reads only retries, shelved or not,
// and the held messages behind those. The source must be full.
func (s *Source) RestOf(ctx context.Context, m *dialect.Parked) (rest Rest, err error) {
	f := dialect.Filter{States: []string{dialect.Retry, dialect.Shelved}}
	switch m.State {
	case dialect.Dead, dialect.Scheduled:
		return rest, nil
	case dialect.Held:
		f.Key = m.Key
	default:
		f.IDs = [][16]byte{m.ID}
	}
	heads, err := s.tables.Lookup(ctx, dialect.ParkedTable, f)
	if err != nil {
		return rest, err
	}
	if len(heads) == 0 { // so a dead message holds it, unless a relay has just taken it
		held, err := s.tables.Lookup(ctx, dialect.ParkedTable, dialect.Filter{IDs: [][16]byte{m.ID}, States: []string{dialect.Held}})
		return Rest{Gone: len(held) == 0, BehindTried: true}, err
	}
	state, err := control.Read(ctx, s.engine.Controller, s.db)
	rest = Rest{ByPause: true, Stamp: state.Stamp()}
	for i := range heads {
		head := &heads[i]
		if !slices.ContainsFunc(state.Rules, func(rule control.Rule) bool { return pauses(&rule, head) }) {
			rest.Unpaused = head
		}
		if m.State == dialect.Held && ShowsTry(head.Reason) {
			rest.BehindTried = true
		}
	}
	return rest, s.engine.UnlessAbsent(err)
}

// pauses reports whether a rule pauses a retry. Only the shelf shows that for a rule by destination.
func pauses(rule *control.Rule, r *Row) bool {
	onShelf := r.State == dialect.Shelved && dialect.ShelfOf(time.UnixMicro(r.Due)) == rule.Shelf
	return rule.Paused(time.UnixMicro(r.Now)) && (onShelf || rule.Covers(r.Topic, r.Type, ""))
}

// ShowsTry reports whether a parked message with this reason may have been sent before.
func ShowsTry(reason string) bool {
	return !slices.Contains([]frozen.ReasonKind{frozen.NoReason, frozen.Shelved, frozen.SetAside}, frozen.KindOf(reason))
}
