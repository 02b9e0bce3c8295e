package sqlmove

import (
	"context"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
)

var events = []string{"INSERT", "UPDATE", "DELETE"}

func trigger(table dialect.Table, name, event, text string) Trigger {
	name = string(table) + "_no_" + strings.ToLower(name) + "}"
	return Trigger{Name: "{name:" + name, Qualified: "{object:" + name, Table: placeholder(table), Event: event, Text: text, Armed: "1 = 1"}
}

// rehearsal returns a trigger that refuses nothing.
func rehearsal(table dialect.Table) Trigger {
	t := trigger(table, "effect", "UPDATE", "rehearsal")
	t.Armed = "1 = 0"
	return t
}

// Rehearse implements [dialect.Move].
func (m *Move) Rehearse(ctx context.Context, table dialect.Table) error {
	t := rehearsal(table)
	if err := m.alter(ctx, append(m.e.Trigger(t), m.e.Untrigger(t))...); err != nil {
		return err
	}
	_, names := m.e.written(table, false)
	return m.write(ctx, plain(
		admitSQL,
		"INSERT INTO "+t.Table+" ("+names+") SELECT "+names+" FROM "+t.Table+" WHERE 1 = 0",
		"DELETE FROM "+t.Table+" WHERE 1 = 0",
		"UPDATE {lane} SET epoch = epoch WHERE 1 = 0",
		"UPDATE {object:move} SET pass = 0 WHERE one = 1",
	)...)
}

// Fence implements [dialect.Move].
func (m *Move) Fence(ctx context.Context, table dialect.Table, text string, open bool) error {
	var list []string
	for _, event := range events {
		if event != "INSERT" || !open {
			list = append(list, m.e.Trigger(trigger(table, event, event, text))...)
		}
	}
	return m.alter(ctx, list...)
}

// Unfence implements [dialect.Move].
func (m *Move) Unfence(ctx context.Context, table dialect.Table) error {
	list := []string{m.e.Untrigger(rehearsal(table))}
	for _, event := range events {
		list = append(list, m.e.Untrigger(trigger(table, event, event, "")))
	}
	return m.alter(ctx, list...)
}

// HoldLanes implements [dialect.Move]. It does not wait for the lease of a lane without an owner,
// even if the clock was set back since its release.
func (m *Move) HoldLanes(ctx context.Context, owner string, force bool) error {
	var hold, name statement
	// served_at comes first, because some servers assign from left to right.
	hold.text = "UPDATE {lane} SET served_at = CASE WHEN lease_until > " + m.e.Now + " AND " + m.ownerless(&hold) + " THEN " + m.e.Now +
		" ELSE lease_until END, lease_until = " + m.e.Never + ", epoch = epoch + 1 WHERE lease_until <> " + m.e.Never
	if !force {
		hold.text += " AND (lease_until <= " + m.e.Now + " OR " + m.ownerless(&hold) + ")"
	}
	name.text = "UPDATE {lane} SET owner = " + m.owner(&name, owner) + " WHERE lease_until = " + m.e.Never
	return m.write(ctx, hold, name)
}

// cutShort is the owner of a lane that a move took by force, until the original lease has expired.
// Without an owner, the lane would be free at once.
const cutShort = "a relay that a move stopped"

// FreeLanes implements [dialect.Move]. A lane that the move took by force stays taken until its original lease expires.
func (m *Move) FreeLanes(ctx context.Context, epochs int64) error {
	free := func(owner, which string) (s statement) {
		s.text = "UPDATE {lane} SET lease_until = served_at, owner = " + m.owner(&s, owner) +
			", epoch = epoch + " + m.e.bind(&s, number, epochs) + " WHERE lease_until = " + m.e.Never + which
		return s
	}
	return m.write(ctx, free(cutShort, " AND served_at > "+m.e.Now), free("", ""))
}

// owner binds the name of a lane's owner.
func (m *Move) owner(s *statement, name string) string {
	return m.e.bind(s, Column{Kind: Text}, []byte(name))
}

// ownerless returns the condition that a lane has no owner. Some servers store empty text as
// NULL.
func (m *Move) ownerless(s *statement) string {
	return "(owner IS NULL OR owner = " + m.owner(s, "") + ")"
}
