package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox/receive"
)

var errNoOffsets = errors.New("fetch the group's offsets")

// lacksOffsets reports whether a survey has failed to get the group's offsets, and may get them later.
func lacksOffsets(err error) bool {
	return errors.Is(err, errNoOffsets) && !is(err, kerr.GroupAuthorizationFailed, kerr.TopicAuthorizationFailed)
}

// A survey holds what the brokers and the database say about all partitions, whichever member reads them.
type survey struct {
	layout
	began time.Time
	past  receive.Past
	// commits has an entry for every partition.
	commits   map[partitionOf]ack
	positions map[partitionOf]stored
	// namesakes holds the group's positions in other topics of the same names.
	namesakes map[string][]stored
	// regrouped says that the consumer has read one of the topics in another group.
	regrouped bool
	// owners holds the digests of the instances that report to the database.
	owners map[string]bool
}

// survey asks the brokers first and the database second. An instance writes to them in the opposite
// order, so the group is never ahead of a position just because that instance is at work.
func (m *member) survey(ctx context.Context) (*survey, error) {
	s := &survey{began: time.Now(), past: m.memory.Past()}
	var err error
	s.layout, err = m.recheck(ctx)
	if err != nil {
		return nil, err
	}
	s.commits, err = m.committed(ctx, s.layout)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoOffsets, err)
	}
	return s, m.readPositions(ctx, s)
}

// committed returns the group's offset in each partition.
func (m *member) committed(ctx context.Context, l layout) (map[partitionOf]ack, error) {
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group = m.group
	for topic, partitions := range l.partitions {
		request.Topics = append(request.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: partitions})
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	answer, err := request.RequestWith(ctx, m.kafka)
	if err != nil {
		return nil, err
	}
	err = kerr.ErrorForCode(answer.ErrorCode)
	if err != nil && !is(err, kerr.GroupIDNotFound) {
		return nil, err
	}
	found := make(map[partitionOf]ack)
	for p := range l.leaders {
		found[p] = parseAck(-1, noEpoch, nil)
	}
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, partitionOf{topic.Topic, p.Partition}.wrap(err)
			}
			found[partitionOf{topic.Topic, p.Partition}] = parseAck(p.Offset, p.LeaderEpoch, p.Metadata)
		}
	}
	return found, nil
}

// readPositions fills in the database's half of a survey.
func (m *member) readPositions(ctx context.Context, s *survey) error {
	snapshot, err := m.tracker.Read(ctx)
	if err != nil {
		return err
	}
	s.owners = make(map[string]bool)
	for _, owner := range snapshot.Owners {
		s.owners[digest(owner)] = true
	}
	s.positions = make(map[partitionOf]stored)
	s.namesakes = make(map[string][]stored)
	for key, found := range snapshot.Positions {
		p := partitionOf{key.Topic, key.Partition}
		own := m.key(p)
		_, reads := m.topics[p.topic]
		if !reads || key.Broker != own.Broker {
			continue
		}
		if key.Group != own.Group {
			s.regrouped = true
			continue
		}
		at, err := parsePosition(found)
		if err != nil {
			return err
		}
		if key == own {
			s.positions[p] = at
		} else {
			s.namesakes[p.topic] = append(s.namesakes[p.topic], at)
		}
	}
	return nil
}

// isForeign reports whether the group's offset was committed for another topic of the same name. MirrorMaker copies
// offsets to another cluster. And brokers delete a topic's offsets with it, but accept a late commit.
func (s *survey) isForeign(p partitionOf) bool {
	marked := s.commits[p].topic
	return marked != (topicID{}) && marked != s.ids[p.topic]
}

// hasOffset reports whether the group has an offset that is valid in the partition.
func (s *survey) hasOffset(p partitionOf) bool { return s.commits[p].offset >= 0 && !s.isForeign(p) }

// hasGroup reports whether the group has any offset.
func (s *survey) hasGroup() bool {
	for _, c := range s.commits {
		if c.offset >= 0 {
			return true
		}
	}
	return false
}

// isAnchored reports whether the group or the database knows for sure where a partition goes on. If a topic has no id,
// only the group's offset shows that it was not created anew.
func (s *survey) isAnchored(p partitionOf) bool {
	if s.commits[p].offset >= 0 {
		return true
	}
	at, ok := s.positions[p]
	return ok && !at.Stale && s.ids[p.topic] != (topicID{})
}

// isOurs reports whether a receiver of this outbox has committed the group's offset.
func (s *survey) isOurs(p partitionOf) bool {
	identity := s.commits[p].identity
	return s.hasOffset(p) && identity != "" && identity == s.past.Identity
}

// isUnlisted reports whether an instance that the database does not know has committed the group's offset.
func (s *survey) isUnlisted(p partitionOf) bool {
	owner := s.commits[p].owner
	return owner != "" && len(s.owners) > 0 && !s.owners[owner]
}

// hasObeyed reports whether a restore has brought back a skip that the consumer has obeyed before.
// An offset that a tool has set since has no mark, so the skip applies to it.
func (s *survey) hasObeyed(p partitionOf) bool {
	at := s.positions[p]
	return at.Skip && s.hasOffset(p) && s.commits[p].skipped >= at.skipTime()
}

// followsGroup reports whether a partition that has a position goes on at the group's offset when a member gets it.
func (s *survey) followsGroup(p partitionOf) bool {
	at := s.positions[p]
	if !s.hasOffset(p) || s.commits[p].offset == at.offset {
		return false
	}
	if !at.isBinding() {
		return true
	}
	// An operator has rewound the group, the brokers have lost data, or a commit is late. A stranger must not rewind us.
	return s.commits[p].offset < at.offset && !s.isUnlisted(p)
}

// lacksPositions reports whether any partition has no position.
func (s *survey) lacksPositions() bool {
	for p := range s.commits {
		if _, ok := s.positions[p]; !ok {
			return true
		}
	}
	return false
}
