//go:build unix

package clients

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// TestJavaClient shares topics with Kafka's own producer and consumer, on Apache Kafka.
func TestJavaClient(t *testing.T) {
	records := java(t, "Records")
	address := kafkatest.Start(t).Address
	for name, test := range map[string]func(*testing.T, broker){
		"same partitions":          samePartitions,
		"binary keys":              binaryKeys,
		"Java reads ours":          javaReadsOurs,
		"we read Java's":           weReadJavas,
		"Java skips what we abort": javaSkipsAborted,
		"we skip what Java aborts": weSkipAborted,
	} {
		t.Run(name, func(t *testing.T) { test(t, broker{t, address, records}) })
	}
}

func samePartitions(t *testing.T, b broker) {
	keys := []string{"", "a", "ab", "abc", "é", "e\u0301", "日本語", "🦆", "abcdé", "a ", strings.Repeat("ü", 256)}
	for i := range 200 {
		keys = append(keys, fmt.Sprint("order-", i))
	}
	const partitions = 13 // a power of two would use only the hash's lowest bits
	topic := b.topic(partitions, nil)
	var theirs batch
	var ours []outbox.Message
	for _, key := range keys {
		theirs.Records = append(theirs.Records, wire{Topic: topic, Key: []byte(key)})
		ours = append(ours, outbox.Message{Key: key, EmptyKey: key == ""})
	}
	b.produce(theirs)
	_, err := publish(t, b.publisher(kafka.Config{}), topic, ours...)
	check(t, err)

	got, used := make(map[string][]int), make(map[int]bool)
	for _, r := range b.consume("read_uncommitted", topic) {
		got[string(r.Key)], used[r.Partition] = append(got[string(r.Key)], r.Partition), true
	}
	for _, key := range keys {
		if p := got[key]; len(p) != 2 || p[0] != p[1] {
			t.Errorf("key %q is in the partitions %d, want it twice in one", key, p)
		}
	}
	if len(used) != partitions {
		t.Errorf("the keys are in %d partitions, want all %d", len(used), partitions)
	}
}

// binaryKeys has Java write a value for each key, and then sends the key's tombstone.
func binaryKeys(t *testing.T, b broker) {
	keys := [][]byte{everyByte, {0}, []byte("%00")}
	for i := range byte(50) {
		keys = append(keys, []byte{0, 0, 0, 0, 7, 5 * i, 255})
	}
	topic := b.topic(13, nil)
	var theirs batch
	var ours []outbox.Message
	for _, key := range keys {
		theirs.Records = append(theirs.Records, wire{Topic: topic, Key: key, Body: key})
		ours = append(ours, outbox.Message{Key: base64.StdEncoding.EncodeToString(key)})
	}
	b.produce(theirs)
	_, err := publish(t, b.publisher(kafka.Config{Base64Keys: []string{topic}}), topic, ours...)
	check(t, err)

	read := make(map[string][]wire)
	for _, r := range b.consume("read_committed", topic) {
		read[string(r.Key)] = append(read[string(r.Key)], r)
	}
	source, err := kafka.NewSource(b.address, kafka.SourceConfig{Topics: []string{topic}, Base64Keys: []string{"*"}})
	check(t, err)
	received := make(map[string][][]byte)
	for _, m := range receiving(t, source, receive.Config{Plain: true})(2 * len(keys)) {
		received[m.Key] = append(received[m.Key], m.Payload)
	}
	for i, key := range keys {
		if r := read[string(key)]; len(r) != 2 || r[0].Partition != r[1].Partition || r[1].Body != nil {
			t.Errorf("key %x: Java read %v, want a value and a tombstone in one partition", key, r)
		}
		if p := received[ours[i].Key]; len(p) != 2 || !bytes.Equal(p[0], key) || p[1] != nil {
			t.Errorf("key %x: we received %x, want a value and a tombstone", key, p)
		}
	}
}

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// samples returns records whose keys and values are easily confused. The first is worth compressing, in several blocks.
func samples(topic string) []wire {
	tenant := map[string]string{"tenant": "blå 🦆"}
	return []wire{
		{Topic: topic, Headers: tenant, Key: []byte("k"), Body: bytes.Repeat(everyByte, 400)},
		{Topic: topic, Headers: tenant, Key: []byte("k"), Body: nil},
		{Topic: topic, Headers: tenant, Key: []byte("k"), Body: []byte{}},
	}
}

// describe tells nil from empty, and shortens the body.
func describe(key, body []byte, tenant string) string {
	return fmt.Sprintf("key %q (null: %t), %d bytes (null: %t) with the checksum %x, tenant %q\n",
		key, key == nil, len(body), body == nil, crc32.ChecksumIEEE(body), tenant)
}

func javaReadsOurs(t *testing.T, b broker) {
	topic := b.topic(1, nil)
	var want, got []string
	for _, codec := range codecs {
		var messages []outbox.Message
		for _, r := range append(samples(topic), wire{Key: nil}, wire{Key: []byte{}}) {
			messages = append(messages, outbox.Message{Key: string(r.Key), EmptyKey: r.Key != nil && len(r.Key) == 0, Payload: r.Body, Headers: r.Headers})
			want = append(want, describe(r.Key, r.Body, r.Headers["tenant"]))
		}
		_, err := publish(t, b.publisher(kafka.Config{}, kgo.ProducerBatchCompression(codec)), topic, messages...)
		check(t, err)
	}
	for _, r := range b.consume("read_committed", topic) {
		got = append(got, describe(r.Key, r.Body, r.Headers["ce_tenant"]))
	}
	equal(t, got, want)
}

func weReadJavas(t *testing.T, b broker) {
	topic := b.topic(1, nil)
	var batches []batch
	var want, got []string
	for codec := range codecs {
		batches = append(batches, batch{Settings: map[string]string{"compression.type": codec}, Records: samples(topic)})
		for _, r := range samples(topic) {
			want = append(want, describe(r.Key, r.Body, r.Headers["tenant"]))
		}
	}
	b.produce(batches...)
	for _, m := range b.receive(topic, len(want)) {
		got = append(got, describe([]byte(m.Key), m.Payload, m.Headers["tenant"]))
	}
	equal(t, got, want)
}

// javaSkipsAborted has the broker refuse one message. The publisher aborts its transaction, and sends the rest again.
func javaSkipsAborted(t *testing.T, b broker) {
	topic := b.topic(4, map[string]string{"max.message.bytes": "10000"})
	var messages []outbox.Message
	var want []string
	for i := range 10 {
		want = append(want, fmt.Sprint("order-", i))
		messages = append(messages, outbox.Message{Key: want[i]})
	}
	p := b.publisher(kafka.Config{TransactionalID: "shop"}, kgo.ProducerBatchCompression(kgo.NoCompression()))
	if _, err := publish(t, p, topic, append(messages, outbox.Message{Key: "large", Payload: make([]byte, 20_000)})...); err == nil {
		t.Fatal("the broker accepted the large message")
	}
	keys := func(isolation string) (all []string) {
		for _, r := range b.consume(isolation, topic) {
			all = append(all, string(r.Key))
		}
		slices.Sort(all)
		return all
	}
	equal(t, keys("read_committed"), want)
	if all := keys("read_uncommitted"); len(all) <= len(want) {
		t.Errorf("the topic has only %q, so no record was aborted", all)
	}
}

func weSkipAborted(t *testing.T, b broker) {
	topic := b.topic(1, nil)
	var batches []batch
	for _, body := range []string{"aborted", "first", "aborted", "second"} {
		batches = append(batches, batch{
			Settings: map[string]string{"transactional.id": "java"}, Abort: body == "aborted",
			Records: []wire{{Topic: topic, Key: []byte("k"), Body: []byte(body)}},
		})
	}
	b.produce(batches...)
	var got []string
	for _, m := range b.receive(topic, 2) {
		got = append(got, string(m.Payload))
	}
	equal(t, got, []string{"first", "second"})
}

func equal(t *testing.T, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got\n%v\nwant\n%v", got, want)
	}
}

// A broker is a running Kafka, as one test uses it.
type broker struct {
	t       *testing.T
	address string
	records program
}

// A batch is what one producer in Java sends.
type batch struct {
	Settings map[string]string `json:"settings"`
	Records  []wire            `json:"records"`
	Abort    bool              `json:"abort"`
}

func (b broker) produce(batches ...batch) {
	b.records.with(b.t, batches).run(b.t, "produce", b.address)
}

func (b broker) consume(isolation, topic string) []wire {
	return list[wire](b.t, b.records, "consume", b.address, isolation, topic)
}

func (b broker) client(options ...kgo.Opt) *kgo.Client {
	k, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.address))...)
	check(b.t, err)
	b.t.Cleanup(k.Close)
	return k
}

func (b broker) topic(partitions int32, config map[string]string) string {
	name := rand.Text()
	check(b.t, kafkatest.CreateTopic(b.t.Context(), b.client(), name, partitions, config))
	return name
}

func (b broker) publisher(cfg kafka.Config, options ...kgo.Opt) *kafka.Publisher {
	p, err := kafka.Connect(b.address, cfg, options...)
	check(b.t, err)
	b.t.Cleanup(func() { _ = p.Close() })
	return p
}

// receive returns what a receiver has stored of a topic, once that is n messages.
func (b broker) receive(topic string, n int) []relay.Message {
	source, err := kafka.NewSource(b.address, kafka.SourceConfig{Topics: []string{topic}})
	check(b.t, err)
	return receiving(b.t, source, receive.Config{Plain: true})(n)
}
