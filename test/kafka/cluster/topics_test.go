package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// Relays and consumers restart in turn, so lanes and partitions move, with each way to rebalance a group.
func instancesComeAndGo(t *testing.T, c *cluster) {
	setups := append(ways(false), setup{transactions: true, group: []kgo.Opt{kgo.Balancers(kgo.RangeBalancer())}})
	kinds := []string{"classic", "consumer", "classic"}
	for i, l := range c.inTurn(t, setups) {
		kind := kinds[i]
		groups, err := kmsg.NewPtrListGroupsRequest().RequestWith(t.Context(), c.client)
		must(t, err)
		if !slices.ContainsFunc(groups.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == l.topic && g.GroupType == kind }) {
			t.Errorf("got the groups %+v, want %s with the protocol %s", groups.Groups, l.topic, kind)
		}
		for _, k := range slices.Concat(l.consumers[:], l.relays[:]) {
			k.stop()
			l.flows(t)
			k.start(t)
			l.flows(t)
		}
		l.finish(t)
	}
}

// New partitions take over some keys. Revisions keep those keys in order.
func partitionsAdded(t *testing.T, c *cluster) {
	for _, l := range c.inTurn(t, ways(true)) {
		answers, err := c.admin.UpdatePartitions(t.Context(), partitions+1, l.topic)
		must(t, errors.Join(err, answers.Error()))
		await.True(t, "records in the new partition", func() bool {
			ends, _ := kafkatest.Ends(t.Context(), c.client, l.topic)
			return ends[partitions] > 0
		})
		l.finish(t)
	}
}

// Messages wait for a deleted topic. A replay brings back those that were deleted unread.
func topicCreatedAnew(t *testing.T, c *cluster) {
	for _, l := range c.inTurn(t, ways(true)) {
		must(t, kafkatest.DeleteTopic(t.Context(), c.client, l.topic))
		l.waitsFor(t, "--create --topic")
		must(t, kafkatest.CreateTopic(t.Context(), c.client, l.topic, partitions, nil))
		l.replay(t)
		l.finish(t)
	}
}

// Retention deletes records that a stopped group has not read. The group goes on, and a replay closes the gap.
func retentionOverruns(t *testing.T, c *cluster) {
	for _, l := range c.inTurn(t, ways(true)) {
		for _, k := range l.consumers {
			k.stop()
		}
		read, err := c.admin.FetchOffsets(t.Context(), l.topic)
		must(t, err)
		c.set(t, l.topic, "retention.ms=1", "segment.ms=100")
		await.True(t, "retention to pass the group", func() bool {
			starts, err := c.admin.ListStartOffsets(t.Context(), l.topic)
			passed := err == nil && len(starts) > 0
			starts.Each(func(o kadm.ListedOffset) { passed = passed && o.Offset > read[l.topic][o.Partition].At+1 })
			return passed
		})
		c.set(t, l.topic, "retention.ms=-1", "segment.ms=3600000")
		for _, k := range l.consumers {
			k.start(t)
		}
		l.replay(t)
		l.finish(t)
	}
}

// A compacted topic refuses a message without a key. A source reads across its gaps, and gets each key's last message.
func compaction(t *testing.T, c *cluster) {
	for topic, cfg := range map[string]kafka.Config{"compacted": {}, "compacted-transactions": {TransactionalID: "compactor"}} {
		must(t, kafkatest.CreateTopic(t.Context(), c.client, topic, 1, map[string]string{
			"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0",
		}))
		p, err := kafka.Connect(c.addresses, cfg)
		must(t, err)
		defer p.Close()
		await.NoError(t, "a refusal", func(context.Context) error {
			errs := suite.Publish(t, p, suite.Message(topic, "a"), suite.Message(topic, ""), suite.Message(topic, "b"))
			if errs[0] != nil || !relay.IsPermanent(errs[1]) || errs[2] != nil {
				return fmt.Errorf("got %v, want a permanent error for the message without a key alone", errs)
			}
			return nil
		})
		n := 0
		await.NoError(t, "the cleaner to delete records", func(context.Context) error {
			n++
			a, b := suite.Message(topic, "a"), suite.Message(topic, "b")
			a.Payload, b.Payload = []byte(strconv.Itoa(n)), nil
			if err := errors.Join(suite.Publish(t, p, a, b)...); err != nil {
				return err
			}
			return c.hasGap(t, topic)
		})
		source, err := kafka.NewSource(c.addresses, kafka.SourceConfig{Topics: []string{topic}})
		must(t, err)
		sink := &sinktest.Sink{Name: topic}
		in := sink.Start(t, source)
		in.Until(t, "the last message", func() bool {
			return slices.ContainsFunc(sink.Stored(), func(d receive.Delivery) bool { return string(d.Body) == strconv.Itoa(n) })
		})
		in.Lags(t, 0)
	}
}

// hasGap succeeds if the first record of a topic with one partition is gone.
func (c *cluster) hasGap(t *testing.T, topic string) error {
	k, err := kgo.NewClient(kgo.SeedBrokers(c.brokers[0].Address), kgo.ConsumeTopics(topic))
	must(t, err)
	defer k.Close()
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	if first := k.PollRecords(ctx, 1).Records(); len(first) == 0 || first[0].Offset == 0 {
		return errors.New("the first record is still there")
	}
	return nil
}
