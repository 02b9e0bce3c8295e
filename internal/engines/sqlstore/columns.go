package sqlstore

import (
	"github.com/outbox-suite/outbox/dialect"
)

// These functions list scan destinations in the order that a statement must select them.

// One scans a row with a single column.
func One[T any](v *T) []any { return []any{v} }

// CandidateColumns scans a lane that a poll found.
func CandidateColumns(c *dialect.Candidate) []any {
	return []any{&c.Lane, &c.Epoch, &c.Due, &c.Owned}
}

// EntryColumns scans a row of the table of controls.
func EntryColumns(e *dialect.Entry) []any { return []any{&e.Kind, &e.Name, &e.Number, &e.Value} }

// ShelfColumns scans a lane with the time of its first shelved row.
func ShelfColumns(l *dialect.LaneShelf) []any {
	return []any{&l.Lane, &l.Epoch, &l.Owned, &l.Free, shelfColumn{&l.Shelf}}
}

// RefColumns scans a row's place and id.
func RefColumns(r *dialect.Ref) []any { return []any{&r.Place, ID(&r.ID)} }

// RowColumns scans a message.
func RowColumns(r *dialect.Row) []any {
	return []any{
		&r.Seq, &r.Pos, &r.Attempts, &r.Lane, ID(&r.ID), &r.Topic, &r.Key, &r.KeyHash, &r.Type, &r.ContentType,
		&r.Payload, &r.Headers, Time(&r.CreatedAt), &r.Revision, &r.Replay, Duration(&r.Age), &r.Blocked,
	}
}

// StatsColumns scans the outbox's counts.
func StatsColumns(s *dialect.Stats) []any {
	return []any{
		&s.Ready, &s.Scheduled, &s.Retry, &s.Held, &s.Dead, &s.BlockedKeys,
		Duration(&s.OldestReady), &s.LanesHeld, &s.LanesExpired, &s.LanesTotal, &s.Shelved,
	}
}

// AuditColumns scans an audit entry.
func AuditColumns(a *dialect.Audited) []any {
	return []any{
		&a.Pos, ID(&a.ID), &a.Who, &a.Action, &a.Selection, &a.Why,
		Time(&a.BegunAt), Ended(a, Time(&a.EndedAt.V)), &a.Changed, &a.Failure,
	}
}

// LaneColumns scans a lane's lease.
func LaneColumns(l *dialect.LaneState) []any {
	return []any{&l.Lane, &l.Owner, &l.Epoch, Duration(&l.Left), NullDuration(&l.Served)}
}

// SettledColumns scans a done message's timings.
func SettledColumns(d *dialect.Settled) []any {
	return []any{&d.Pos, Duration(&d.Ago), Duration(&d.Took), &d.First}
}

// ReasonColumns scans a parked message's reason.
func ReasonColumns(r *dialect.ParkedReason) []any {
	return []any{&r.State, &r.Topic, &r.Type, &r.Reason}
}

// StandingColumns scans a message's state.
func StandingColumns(m *dialect.Standing) []any {
	return []any{
		&m.State, &m.Lane, &m.Seq, &m.Topic, &m.Key, &m.Type, &m.Attempts, &m.Replay, &m.Reason,
		Duration(&m.Age), Duration(&m.Since), NullDuration(&m.DueIn), Time(&m.CreatedAt),
	}
}

// ContentColumns scans a message's content.
func ContentColumns(c *dialect.Content) []any {
	return []any{&c.ContentType, &c.Headers, &c.Size, &c.Payload}
}

// RelayColumns scans a running relay.
func RelayColumns(r *dialect.RelayState) []any {
	return []any{&r.Owner, Duration(&r.Seen)}
}

// ParkedColumns scans [RowColumns] followed by a parked message's state.
func ParkedColumns(p *dialect.Parked) []any {
	return append(RowColumns(&p.Row), &p.State, &p.Blocking, &p.Reason, NullDuration(&p.DueIn), Time(&p.ParkedAt))
}
