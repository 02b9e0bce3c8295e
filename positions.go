package outbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/position"
	"github.com/outbox-suite/outbox/internal/shell"
)

// A Position is how far a consumer has stored a partition or a stream. See docs/failover.md.
type Position struct {
	Broker string `json:"broker"`
	// Group names the consumer group or durable, and Topic the topic or stream.
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Offset is in the broker's own notation.
	Offset string `json:"offset"`
	// Moved is when the position was last written, by the database's clock.
	Moved time.Time `json:"moved"`
	// Skipping reports whether [Operator.Skip] was called, and no receiver has obeyed it yet.
	Skipping bool `json:"skipping"`
}

// Positions returns the positions of the consumer that stores its messages in this outbox, sorted by topic and
// partition. An empty topic means all. The list is empty if the consumer reads only queues.
func (o *Outbox) Positions(ctx context.Context, topic string) ([]Position, error) {
	found, err := o.positions(ctx, topic)
	list := make([]Position, len(found))
	for i, p := range found {
		list[i] = Position{Broker: p.Broker, Group: p.Group, Topic: p.Topic, Partition: p.Partition, Offset: p.Offset, Moved: p.Moved, Skipping: p.Skip}
	}
	return list, err
}

func (o *Outbox) positions(ctx context.Context, topic string) ([]position.Position, error) {
	table := position.TableOf(o.dialect, o.store, o.db)
	if table == nil {
		return nil, nil
	}
	list, err := table.List(ctx)
	if err != nil {
		return nil, o.wrap("positions", err)
	}
	if topic != "" {
		list = slices.DeleteFunc(list, func(p position.Position) bool { return p.Topic != position.Name(topic) })
	}
	slices.SortFunc(list, func(a, b position.Position) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Partition, b.Partition), a.Moved.Compare(b.Moved))
	})
	return list, nil
}

// Skip tells a consumer to go on where its group is at the broker, and records the action. The consumer does not get the
// messages between its position and the group's. An empty topic means all. Skip returns the number of positions.
//
// Stop the receivers, move the group with the broker's tools, call Skip, and start the receivers. Skip fails while one
// runs, because that would have read those messages already.
func (p *Operator) Skip(ctx context.Context, topic string) (int, error) {
	list, err := p.o.positions(ctx, topic)
	if err != nil || len(list) == 0 {
		return 0, err
	}
	receivers, err := p.o.Receivers(ctx)
	if err != nil {
		return 0, err
	}
	for _, r := range receivers {
		if r.Running {
			return 0, fmt.Errorf("the receiver %q is running: stop all receivers, and then move the group; one that was killed counts for 30 seconds", r.Owner)
		}
	}
	return p.record(ctx, ActionSkip, skipSelection(topic, list), func() (int, error) {
		n, err := position.TableOf(p.o.dialect, p.o.store, p.o.db).Skip(ctx, list)
		return n, p.o.wrap(ActionSkip, err)
	})
}

// skipSelection describes a skip for the audit. Its offsets are what an operator needs to undo it.
func skipSelection(topic string, list []position.Position) string {
	selection := "--all"
	if topic != "" {
		selection = "--topic " + shell.Quote(position.Name(topic))
	}
	offsets := make([]string, len(list))
	for i, p := range list {
		offsets[i] = fmt.Sprintf("%s/%d at %s", p.Topic, p.Partition, p.Offset)
	}
	return fmt.Sprintf("%s (from %s)", selection, strings.Join(offsets, ", "))
}
