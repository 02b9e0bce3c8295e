package kafka_test

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox/receive"
)

// Neither the first start nor one after elections makes a request for each partition.
func TestStartAsksForAllPartitionsAtOnce(test *testing.T) {
	test.Parallel()
	const partitions = 210
	c, r := newCluster(test, kfake.NumBrokers(1), kfake.SeedTopics(partitions, "wide"))
	t := &trial{T: test, Memory: receive.MemoryOf(nil), r: r, k: r.open(test), topic: "wide", db: newDatabase("first"), from: stamp(0)}
	t.forget()
	var single atomic.Int64 // requests for one partition
	c.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
		asked := 0
		switch request := request.(type) {
		case *kmsg.ListOffsetsRequest:
			asked = len(request.Topics[0].Partitions)
		case *kmsg.OffsetForLeaderEpochRequest:
			asked = len(request.Topics[0].Partitions)
		}
		if asked == 1 {
			single.Add(1)
		}
		return nil, nil, false
	})
	for _, start := range []string{"the first start", "a start after elections"} {
		var records []*kgo.Record
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: t.topic, Partition: p})
		}
		must(t, r.send(t.Context(), records...))
		t.drain(t.start())
		if n := single.Swap(0); n > partitions/10 {
			t.Errorf("%s made %d requests for single partitions", start, n)
		}
		c.ShufflePartitionLeaders()
	}
	t.lost()
}
