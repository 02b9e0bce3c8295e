package kafka

import (
	"strconv"

	"github.com/outbox-suite/outbox/publish/internal/track"
	"github.com/outbox-suite/outbox/receive"
)

// strangeLooks is how many looks in a row must find an unlisted instance ahead of the position.
// After a failover, that gives one of ours the time to report again.
const strangeLooks = 3

// A lookout watches one partition for a stranger: a consumer that uses our group with another database.
type lookout struct {
	// commit and position are those of the last look.
	commit   ack
	position int64
	// listed says that the database has known the commit's owner.
	listed bool
	// looks counts the looks since the group has got ahead of a position that stands still.
	looks int
	leads track.Leads
}

// strangers returns a loss if the surveys so far show a stranger.
func (m *member) strangers(s *survey) []receive.Loss {
	losses := m.otherOutboxes(s)
	for p, c := range s.commits {
		if m.lookouts[p] == nil {
			// This commit proves nothing. Its owner may be one of ours that has stopped, and that a restore has removed from the list.
			m.lookouts[p] = &lookout{commit: c, position: s.positions[p].offset}
		}
		hasStranger := m.lookouts[p].observe(s, p)
		if hasStranger {
			losses = append(losses, m.shared(s, p))
		}
	}
	return losses
}

// observe adds a survey to those that l has seen, and reports whether they show a stranger.
func (l *lookout) observe(s *survey, p partitionOf) bool {
	c := s.commits[p]
	at, ok := s.positions[p]
	isAhead := ok && !at.Stale && s.hasOffset(p) && c.offset > at.offset
	switch {
	case !isAhead, at.offset < l.position: // a position that has gone back explains a lead
		l.looks = 0
		l.leads.Reset()
	case at.offset > l.position:
		l.looks = 1
		l.leads.Reset()
	case l.looks > 0, c != l.commit:
		l.looks++
	}
	l.listed = !s.isUnlisted(p) || l.listed && c.owner == l.commit.owner
	l.commit, l.position = c, at.offset

	switch {
	case l.looks == 0:
		return false
	case s.isOtherOutbox(p):
		return true
	case !l.listed:
		return l.looks >= strangeLooks
	case c.owner == "" && len(s.owners) == 0: // without reports, an offset that names no owner may be our own
		return false
	default: // a clone lists the instances of its original, and other programs name none
		return l.leads.Add(strconv.FormatInt(c.offset, 10))
	}
}

// isOtherOutbox reports whether an outbox with another identity has committed the group's offset.
func (s *survey) isOtherOutbox(p partitionOf) bool {
	theirs, ours := s.commits[p].identity, s.past.Identity
	return theirs != "" && ours != "" && theirs != ours
}

// otherOutboxes returns a loss if another outbox has taken records that were meant for this one, and no position leads back to them.
func (m *member) otherOutboxes(s *survey) (losses []receive.Loss) {
	for p, c := range s.commits {
		at, ok := s.positions[p]
		isSkipped := !ok || at.Stale && c.offset > at.offset
		if isSkipped && s.isOtherOutbox(p) && c.newest > s.past.Recent.UnixMilli() {
			losses = append(losses, m.shared(s, p))
		}
	}
	return losses
}
