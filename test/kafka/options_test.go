package kafka_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

func TestTopicComesLate(t *testing.T) {
	eachWay(t, func(t *testing.T, c kafka.Config, options ...kfake.Opt) {
		_, r := newCluster(t, append(options, kfake.NumBrokers(1))...)
		p := connect(t, r, c)
		errs := suite.Publish(t, p, suite.Message("late", "a"), suite.Message("late", "b"), suite.Message(topic(t, r, 1, nil), "c"))
		if !relay.IsBackpressure(errs[0]) || !relay.IsBackpressure(errs[1]) || errs[2] != nil {
			t.Errorf("got %v, want backpressure for the missing topic alone", errs)
		}
		if _, err := r.create(t.Context(), "late", 1, nil); err != nil {
			t.Fatal(err)
		}
		accepted(t, p, suite.Message("late", "a"))
	})
}

func TestHeaders(t *testing.T) {
	_, r := newCluster(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	m := suite.Message("orders", "a")
	m.ContentType, m.Headers = cloudevents.ContentType, map[string]string{"traceparent": "p", "X-Tenant": "é", "other": "x", "content-type": "x"}
	accepted(t, connect(t, r, kafka.Config{PlainHeaders: []string{"X-Tenant", "content-type"}}), m)
	records, err := r.records(t.Context(), "orders")
	if err != nil || len(records) != 1 {
		t.Fatal(records, err)
	}
	plain := make(map[string]string)
	for _, h := range records[0].Headers {
		if !strings.HasPrefix(h.Key, "ce_") {
			plain[h.Key] = string(h.Value)
		}
	}
	if want := map[string]string{"traceparent": "p", "X-Tenant": "é"}; !maps.Equal(plain, want) {
		t.Errorf("plain headers are %v, want %v", plain, want)
	}
	if got, err := kafka.Decode(records[0]); err != nil || got.ContentType != m.ContentType || !maps.Equal(got.Headers, m.Headers) {
		t.Errorf("Decode = %+v, %v, want the original content type and headers", got, err)
	}
}

func TestPrefixOfMessage(t *testing.T) {
	_, r := newCluster(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "acme.orders"))
	m := suite.Message("orders", "a")
	m.Prefix = "acme."
	accepted(t, connect(t, r, kafka.Config{}), m)
	records, err := r.records(t.Context(), "acme.orders")
	if err != nil || len(records) != 1 {
		t.Fatal(records, err)
	}
	if got, err := kafka.Decode(records[0]); err != nil || got.Topic != "orders" {
		t.Errorf("Decode = %+v, %v, want topic orders", got, err)
	}
}

func TestPartitioners(t *testing.T) {
	const partitions = 31
	_, r := newCluster(t, kfake.NumBrokers(1))
	// Both hashes have the high bit set, which Java masks and librdkafka keeps.
	for _, c := range []struct {
		partitioner kafka.Partitioner
		key         string
		want        int32
	}{
		{"", "foobar", (-790332482 & 0x7fffffff) % partitions},
		{kafka.CRC32, "123456789", 0xcbf43926 % partitions},
	} {
		name := topic(t, r, partitions, nil)
		accepted(t, connect(t, r, kafka.Config{Partitioner: c.partitioner}), suite.Message(name, c.key))
		records, err := r.records(t.Context(), name)
		if err != nil || len(records) != 1 {
			t.Fatal(records, err)
		}
		if got := records[0].Partition; got != c.want {
			t.Errorf("%q: partition %d, want %d", c.partitioner, got, c.want)
		}
	}
}

func TestProbe(t *testing.T) {
	t.Parallel()
	for replicas, want := range map[string]string{"1": "3 brokers [min.insync.replicas defaults to 1", "2": "3 brokers []"} {
		_, r := newCluster(t, kfake.NumBrokers(3), kfake.EnableSASL(), kfake.Superuser("PLAIN", user, password),
			kfake.BrokerConfigs(map[string]string{"min.insync.replicas": replicas}))
		if found, err := connect(t, r, kafka.Config{}, kafkatest.Auth()).Probe(t.Context()); err != nil || !strings.Contains(fmt.Sprint(found), want) {
			t.Errorf("got %v, %v, want %q", found, err, want)
		}
		if _, err := connect(t, r, kafka.Config{}).Probe(t.Context()); err == nil {
			t.Error("the probe succeeds without a login")
		}
	}
}
