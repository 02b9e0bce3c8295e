// Package cluster runs relays and consumers on three brokers of Apache Kafka, while things go wrong there.
package cluster

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

type cluster struct {
	brokers   []*kafkatest.Server // by node id
	addresses string
	client    *kgo.Client
	admin     *kadm.Client
}

// TestCluster runs the scenarios in turn, on one cluster. A scenario leaves all brokers running.
func TestCluster(t *testing.T) {
	c := &cluster{brokers: kafkatest.StartCluster(t, 3, "log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0", "log.cleaner.backoff.ms=500")}
	var addresses []string
	for _, b := range c.brokers {
		addresses = append(addresses, b.Address)
	}
	var err error
	c.client, err = kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.MetadataMinAge(100*time.Millisecond))
	must(t, err)
	defer c.client.Close()
	c.addresses, c.admin = strings.Join(addresses, ","), kadm.NewClient(c.client)

	for _, s := range []struct {
		name string
		run  func(*testing.T, *cluster)
	}{
		{"LeaderKilled", leaderKilled},
		{"LeaderFrozen", leaderFrozen},
		{"RollingRestart", rollingRestart},
		{"TooFewReplicas", tooFewReplicas},
		{"Quota", quota},
		{"RecordTooLarge", recordTooLarge},
		{"InstancesComeAndGo", instancesComeAndGo},
		{"PartitionsAdded", partitionsAdded},
		{"TopicCreatedAnew", topicCreatedAnew},
		{"RetentionOverruns", retentionOverruns},
		{"Compaction", compaction},
	} {
		t.Run(s.name, func(t *testing.T) { s.run(t, c) })
	}
}

// loads are several loads that meet the same fault.
type loads []*load

// ways returns a setup without transactions and one with them. The second also lets the brokers assign its partitions.
func ways(revisions bool) []setup {
	return []setup{
		{revisions: revisions},
		{revisions: revisions, transactions: true, group: []kgo.Opt{kgo.ServerSideBalancer()}},
	}
}

// bothWays starts a load for each of the ways.
func (c *cluster) bothWays(t *testing.T) (all loads) {
	t.Helper()
	for _, s := range ways(false) {
		all = append(all, c.startLoad(t, s))
	}
	return all
}

// inTurn yields a load for each setup. It stops each load before it starts the next.
func (c *cluster) inTurn(t *testing.T, setups []setup) iter.Seq2[int, *load] {
	return func(yield func(int, *load) bool) {
		for i, s := range setups {
			l := c.startLoad(t, s)
			if !yield(i, l) {
				return
			}
			l.stop()
		}
	}
}

func (all loads) each(t *testing.T, f func(*load, *testing.T)) {
	t.Helper()
	for _, l := range all {
		f(l, t)
	}
}

// during injects a fault into a broker, calls f, and mends the broker, even if the test fails meanwhile.
func (c *cluster) during(t *testing.T, inject, mend func(context.Context) error, f func()) {
	t.Helper()
	must(t, inject(t.Context()))
	defer func() {
		must(t, mend(t.Context()))
		c.inSync(t)
	}()
	f()
}

// inSync waits until all replicas of all partitions are in sync.
func (c *cluster) inSync(t *testing.T) {
	t.Helper()
	await.NoError(t, "the replicas to catch up", func(ctx context.Context) error {
		topics, err := c.admin.ListTopicsWithInternal(ctx)
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) < len(c.brokers) {
				err = fmt.Errorf("partition %d of %s is in sync on %v", p.Partition, p.Topic, p.ISR)
			}
		})
		return err
	})
}

// leader returns the broker that leads the first partition of a topic.
func (c *cluster) leader(t *testing.T, topic string) *kafkatest.Server {
	t.Helper()
	partitions, err := kafkatest.Partitions(t.Context(), c.client, topic)
	must(t, err)
	return c.brokers[partitions[0].Leader]
}

// set changes a topic's settings, and waits until every broker has them. Each has the form name=value.
func (c *cluster) set(t *testing.T, topic string, settings ...string) {
	t.Helper()
	var changes []kadm.AlterConfig
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	await.NoError(t, "the topic's new settings", func(ctx context.Context) error {
		answers, err := c.admin.AlterTopicConfigs(ctx, changes, topic)
		if err != nil {
			return err
		}
		return answers[0].Err
	})
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{changes[0].Name}}}
	for id := range c.brokers {
		await.True(t, "a broker to apply the settings", func() bool {
			answer, err := request.RequestWith(t.Context(), c.client.Broker(id))
			return err == nil && slices.ContainsFunc(answer.Resources[0].Configs, func(got kmsg.DescribeConfigsResponseResourceConfig) bool {
				return *got.Value == *changes[0].Value
			})
		})
	}
}
