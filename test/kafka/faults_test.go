package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// newCluster starts kfake in the test's own process, so that the test can inject faults inside the broker.
func newCluster(tb testing.TB, options ...kfake.Opt) (*kfake.Cluster, reader) {
	tb.Helper()
	c, err := kfake.NewCluster(options...)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(c.Close)
	return c, reader{addr: c.ListenAddrs()[0]}
}

// eachWay runs a test three times: without transactions, with them, and with the transaction protocol before Kafka 4.
func eachWay(t *testing.T, test func(t *testing.T, c kafka.Config, options ...kfake.Opt)) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) { t.Parallel(); test(t, kafka.Config{}) })
	t.Run("transactions", func(t *testing.T) { t.Parallel(); test(t, kafka.Config{TransactionalID: "shop"}) })
	t.Run("transactions of 3.8", func(t *testing.T) {
		t.Parallel()
		test(t, kafka.Config{TransactionalID: "shop"}, kfake.MaxVersions(kversion.V3_8_0()))
	})
}

func connect(tb testing.TB, r reader, c kafka.Config, options ...kgo.Opt) *kafka.Publisher {
	tb.Helper()
	p, err := kafka.Connect(r.addr, c, options...)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = p.Close() })
	return p
}

func topic(tb testing.TB, r reader, partitions int32, config map[string]string) string {
	tb.Helper()
	name, err := r.newTopic(tb.Context(), partitions, config)
	if err != nil {
		tb.Fatal(err)
	}
	return name
}

// The broker refuses batches that hold a bad record. Only bad messages fail permanently, no
// later message of their key arrives, and all others arrive once and in order.
func TestRefusedBatches(t *testing.T) {
	level.Long(t, "waits for the client's retries")
	eachWay(t, testRefusedBatches)
}

func testRefusedBatches(t *testing.T, c kafka.Config, options ...kfake.Opt) {
	t.Helper()
	cluster, r := newCluster(t, append(options, kfake.NumBrokers(2))...)
	cluster.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		p := req.(*kmsg.ProduceRequest)
		bad := false
		resp := p.ResponseKind().(*kmsg.ProduceResponse)
		for _, pt := range p.Topics {
			rt := kmsg.NewProduceResponseTopic()
			rt.Topic, rt.TopicID = pt.Topic, pt.TopicID
			for _, pp := range pt.Partitions {
				rp := kmsg.NewProduceResponseTopicPartition()
				rp.Partition = pp.Partition
				if strings.Contains(string(pp.Records), "POISON") {
					bad = true
					rp.ErrorCode = kerr.InvalidRecord.Code
				} else {
					rp.ErrorCode = kerr.NotLeaderForPartition.Code // the client retries
				}
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return resp, nil, bad
	})
	random := level.Rand(t)
	p := connect(t, r, c, kgo.ProducerBatchCompression(kgo.NoCompression()))
	for judged, late := 0, 0; judged < 8; {
		topics := []string{topic(t, r, 3, nil), topic(t, r, 1, nil)}
		ms := make([]relay.Message, 1+random.IntN(60))
		for i := range ms {
			key := ""
			if n := random.IntN(6); n > 0 {
				key = fmt.Sprintf("key-%d", n)
			}
			ms[i] = suite.Message(topics[random.IntN(2)], key)
			if random.IntN(20) == 0 {
				ms[i].Payload = []byte(`"POISON"`)
			}
		}
		// A repeated call would add duplicates, so a round that times out starts over.
		errs := p.Publish(t.Context(), ms)
		if slices.ContainsFunc(errs, timedOut) && late < 20 {
			late++
			continue
		}
		checkRuns(t, r, topics, ms, errs)
		judged++
	}
}

// timedOut reports whether the publisher gave up on a broker that was too slow.
func timedOut(err error) bool { return errors.Is(err, context.DeadlineExceeded) }

func checkRuns(t *testing.T, r reader, topics []string, ms []relay.Message, errs []error) {
	t.Helper()
	at := make(map[uuid.UUID]int)
	for _, name := range topics {
		got, err := r.consume(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		last := make(map[string]int)
		for n := range got {
			i := slices.IndexFunc(ms, func(m relay.Message) bool { return m.ID == got[n].ID })
			at[got[n].ID]++
			if key := got[n].Key; key != "" {
				if i < last[key] {
					t.Errorf("message %d of key %s arrived after message %d", i, key, last[key])
				}
				last[key] = i
			}
		}
	}
	failed := make(map[string]bool)
	for i, err := range errs {
		m := &ms[i]
		bad := string(m.Payload) == `"POISON"`
		switch after := m.HasKey() && failed[m.Key]; {
		case after && err == nil:
			t.Errorf("message %d was accepted after a failure of its key", i)
		case !after && bad != relay.IsPermanent(err), !after && !bad && err != nil:
			t.Errorf("message %d (bad: %t): got %v, want a permanent error if it is bad and nil otherwise", i, bad, err)
		case err == nil && at[m.ID] != 1, err != nil && at[m.ID] != 0:
			t.Errorf("message %d: got %v and %d arrivals, want 1 arrival if it was accepted and 0 otherwise", i, err, at[m.ID])
		}
		failed[m.Key] = failed[m.Key] || err != nil
	}
}

// The topic's size limit is lower than the publisher's.
func TestTopicsOwnLimit(t *testing.T) { eachWay(t, testTopicsOwnLimit) }

func testTopicsOwnLimit(t *testing.T, c kafka.Config, options ...kfake.Opt) {
	t.Helper()
	_, r := newCluster(t, append(options, kfake.NumBrokers(1))...)
	p := connect(t, r, c, kgo.ProducerBatchCompression(kgo.NoCompression()))
	small := topic(t, r, 1, map[string]string{"max.message.bytes": "4000"})
	var ms []relay.Message
	for i := range 40 {
		ms = append(ms, suite.Message(small, fmt.Sprintf("key-%d", i%4)))
	}
	ms[21].Payload = make([]byte, 5000)
	errs := suite.Publish(t, p, ms...)
	for i, err := range errs {
		switch {
		case i == 21:
			if !relay.IsPermanent(err) || !strings.Contains(err.Error(), "max.message.bytes") {
				t.Errorf("the large message: %v, want a permanent error that names max.message.bytes", err)
			}
		case i > 21 && i%4 == 1:
			if err == nil || relay.IsPermanent(err) || relay.IsUnavailable(err) {
				t.Errorf("message %d, after a refused message of its key: got %v, want an error that is neither permanent nor Unavailable", i, err)
			}
		case err != nil:
			t.Errorf("message %d: %v", i, err)
		}
	}
	if got, err := r.consume(t.Context(), small); err != nil || len(got) != 35 {
		t.Errorf("%d messages arrived (%v), want 35", len(got), err)
	}
}

// Nothing is lost or reordered while leaders move and one request in ten times out after being
// stored.
func TestLeadersMove(t *testing.T) {
	level.Long(t, "waits for the client's retries")
	eachWay(t, testLeadersMove)
}

func testLeadersMove(t *testing.T, c kafka.Config, options ...kfake.Opt) {
	t.Helper()
	cluster, r := newCluster(t, append(options, kfake.NumBrokers(3))...)
	p := connect(t, r, c)
	name := topic(t, r, 6, nil)
	random := level.Rand(t)
	var mu sync.Mutex
	cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.RequestTimedOut, Count: -1, When: func(kmsg.Request) bool {
		mu.Lock()
		defer mu.Unlock()
		return random.IntN(10) == 0
	}})
	stop := make(chan struct{})
	moved := make(chan struct{})
	go func() {
		defer close(moved)
		for {
			select {
			case <-stop:
				return
			case <-time.After(3 * time.Millisecond):
				cluster.ShufflePartitionLeaders()
			}
		}
	}()
	const runs, each, keys = 20, 100, 7
	var all []relay.Message
	for range runs {
		var ms []relay.Message
		for i := range each {
			ms = append(ms, suite.Message(name, fmt.Sprintf("key-%d", i%keys)))
		}
		all = append(all, ms...)
		await.NoError(t, "all messages to be accepted", func(context.Context) (last error) {
			var left []relay.Message
			for i, err := range suite.Publish(t, p, ms...) {
				if err != nil {
					left, last = append(left, ms[i]), err
				}
			}
			if ms = left; relay.IsPermanent(last) {
				t.Fatal(last)
			}
			return last
		})
	}
	close(stop)
	<-moved
	got, err := r.consume(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	seen := make(map[uuid.UUID]bool)
	var arrived []string
	for i := range got {
		if id := got[i].ID; !seen[id] {
			seen[id] = true
			arrived = append(arrived, got[i].Key+id.String())
		}
	}
	var sent []string
	for i := range all {
		sent = append(sent, all[i].Key+all[i].ID.String())
	}
	byKey := func(a, b string) int { return strings.Compare(a[:len("key-0")], b[:len("key-0")]) }
	slices.SortStableFunc(arrived, byKey)
	slices.SortStableFunc(sent, byKey)
	if !slices.Equal(arrived, sent) {
		t.Errorf("%d messages were sent and %d arrived, want the same messages in the same order", len(sent), len(arrived))
	}
}

// TestAnswers checks how topic and partition errors are classified.
func TestAnswers(t *testing.T) {
	level.Long(t, "waits for the client's retries")
	eachWay(t, testAnswers)
}

func testAnswers(t *testing.T, config kafka.Config, options ...kfake.Opt) {
	t.Helper()
	for _, c := range []struct {
		err         *kerr.Error
		unavailable bool
		want        string
	}{
		{kerr.TopicAuthorizationFailed, true, "permission to write"},
		{kerr.ClusterAuthorizationFailed, true, "IdempotentWrite"},
		{kerr.InvalidTimestamp, false, "INVALID_TIMESTAMP"},
		{kerr.NotEnoughReplicas, true, "NOT_ENOUGH_REPLICAS"},
	} {
		t.Run(c.err.Message, func(t *testing.T) {
			t.Parallel()
			cluster, r := newCluster(t, append(options, kfake.NumBrokers(1))...)
			p := connect(t, r, config)
			name, other := topic(t, r, 1, nil), topic(t, r, 1, nil)
			if err := suite.Publish(t, p, suite.Message(name, "a"), suite.Message(other, "b")); errors.Join(err...) != nil {
				t.Fatal(err)
			}
			keys := []kmsg.Key{kmsg.Produce}
			if c.err == kerr.TopicAuthorizationFailed {
				keys = append(keys, kmsg.AddPartitionsToTxn)
			}
			h := cluster.Fault(kfake.Fault{Keys: keys, Topic: name, Err: c.err, Count: -1})
			errs := suite.Publish(t, p, suite.Message(name, "a"), suite.Message(other, "b"))
			if err := errs[0]; err == nil || relay.IsPermanent(err) || relay.IsUnavailable(err) != c.unavailable || !strings.Contains(err.Error(), c.want) {
				t.Errorf("Publish = %v, want a retryable error with unavailable = %t and the text %q", err, c.unavailable, c.want)
			}
			if want := c.err == kerr.TopicAuthorizationFailed || c.err == kerr.NotEnoughReplicas; relay.IsBackpressure(errs[0]) != want {
				t.Errorf("Publish = %v, want backpressure = %t", errs[0], want)
			}
			if errs[1] != nil {
				t.Errorf("Publish to a healthy topic = %v, want nil", errs[1])
			}
			h.Remove()
			if err := suite.Publish(t, p, suite.Message(name, "a"))[0]; err != nil {
				t.Errorf("Publish after the fault ended = %v, want nil", err)
			}
		})
	}
}

// A refused login is explained without showing the credentials.
func TestWrongPassword(t *testing.T) {
	t.Parallel()
	_, r := newCluster(t, kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", user, password))
	p := connect(t, r, kafka.Config{}, kgo.SASL(plain.Auth{User: user, Pass: "sesame"}.AsMechanism()))
	var err error
	await.True(t, "a call that does not time out", func() bool {
		err = suite.Publish(t, p, suite.Message("topic", "key"))[0]
		return !errors.Is(err, context.DeadlineExceeded)
	})
	if !relay.IsUnavailable(err) || !strings.Contains(err.Error(), "another user or password") || strings.Contains(err.Error(), "sesame") {
		t.Errorf("Publish = %v, want an Unavailable error about the login that hides the password", err)
	}
}

func TestTopics(t *testing.T) {
	t.Parallel()
	_, r := newCluster(t, kfake.NumBrokers(1), kfake.AllowAutoTopicCreation())
	p := connect(t, r, kafka.Config{Topic: func(topic string) string { return "shop." + topic }, CreateTopics: true, Source: "/shop"})
	before := time.Now().Truncate(time.Millisecond)
	if err := suite.Publish(t, p, suite.Message("orders", "a"))[0]; err != nil {
		t.Fatal(err)
	}
	got, err := r.records(t.Context(), "shop.orders")
	if err != nil || len(got) != 1 {
		t.Fatal(got, err)
	}
	if at := got[0].Timestamp; at.Before(before) || at.After(time.Now()) {
		t.Errorf("the record's timestamp is %v, want now", got[0].Timestamp)
	}
	for _, bad := range []string{"a b", "a/b", "ü", "a\x00", strings.Repeat("a", 250)} {
		if err := suite.Publish(t, p, suite.Message(bad, "a"))[0]; !relay.IsPermanent(err) {
			t.Errorf("topic %q: %v, want it refused permanently", bad, err)
		}
	}
	if err := suite.Publish(t, connect(t, r, kafka.Config{MissingGrace: -1}), suite.Message("nowhere", "a"))[0]; !relay.IsPermanent(err) {
		t.Errorf("without CreateTopics: %v, want it refused permanently", err)
	}
}

func TestConfigIsChecked(t *testing.T) {
	for _, bad := range []kafka.Config{{Source: "a b"}, {MaxBytes: 1}, {MaxBytes: 1 << 30}, {Clients: -1}, {Partitioner: "x"}} {
		if _, err := kafka.Connect("h", bad); err == nil {
			t.Errorf("%+v was accepted, want an error", bad)
		}
	}
	for _, bad := range []string{"", "a,,b", "app@h:1"} {
		if _, err := kafka.Connect(bad, kafka.Config{}); err == nil {
			t.Errorf("%q was accepted, want an error", bad)
		}
	}
}

func TestDecodeForeign(t *testing.T) {
	for _, h := range [][]kgo.RecordHeader{
		nil,
		{{Key: "ce_specversion", Value: []byte("0.3")}},
		{{Key: "ce_specversion", Value: []byte("1.0")}, {Key: "ce_id", Value: []byte("7")}},
	} {
		if _, err := kafka.Decode(&kgo.Record{Headers: h}); err == nil {
			t.Errorf("Decode(%v) succeeded, want an error", h)
		}
	}
}

func ExampleDecode() {
	header := func(name, value string) kgo.RecordHeader { return kgo.RecordHeader{Key: name, Value: []byte(value)} }
	m, err := kafka.Decode(&kgo.Record{
		Key: []byte("42"), Value: []byte(`{"total":7}`),
		Headers: []kgo.RecordHeader{
			header("ce_specversion", "1.0"), header("ce_id", "0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11"), header("ce_source", "/shop"),
			header("ce_type", "order.placed"), header("ce_subject", "42"), header("ce_topic", "orders"), header("ce_attempt", "2"),
			header("content-type", "application/json"), header("ce_headers", `{"X-Tenant":"acme"}`),
		},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(m.ID, m.Key, m.Type, m.ContentType, m.Attempt, m.Headers)
	fmt.Printf("%s\n", m.Payload)
	// Output:
	// 0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11 42 order.placed application/json 2 map[X-Tenant:acme]
	// {"total":7}
}

// BenchmarkPublish publishes 500 messages per call, as a relay does, with many keys and with a single key.
func BenchmarkPublish(b *testing.B) {
	server := kafkatest.New(b)
	r := reader{server.Address, []kgo.Opt{kafkatest.Auth()}}
	p := connect(b, r, kafka.Config{}, kafkatest.Auth())
	name := topic(b, r, 6, nil)
	for _, keys := range []int{1, 100} {
		b.Run(fmt.Sprintf("keys=%d", keys), func(b *testing.B) {
			suite.Benchmark(b, p, name, keys)
		})
	}
}
