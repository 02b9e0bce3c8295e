package kafka_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// TestKafkaSource runs the same tests with the default balancer, which is cooperative.
func TestSourcePositions(t *testing.T) {
	level.Long(t, "runs many sources")
	t.Parallel()
	for name, balancer := range map[string]kgo.Opt{
		"eager": kgo.Balancers(kgo.RangeBalancer()), "server-side": kgo.ServerSideBalancer(),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, r := newCluster(t, kfake.NumBrokers(2))
			r.options = []kgo.Opt{balancer}
			testPositions(t, r)
		})
	}
}

// testPositions runs the tests that need only Kafka's protocol, so that they suit any broker.
func testPositions(t *testing.T, r reader) {
	t.Helper()
	for name, test := range map[string]func(*trial){
		"MirrorResumes":            mirrorResumes,
		"LateCommitSkipsNone":      lateCommitSkipsNone,
		"BareMarks":                bareMarks,
		"TrimWhileRunning":         trimWhileRunning,
		"TrimHasItsBeginning":      trimHasItsBeginning,
		"LossComesBeforeCommit":    lossComesBeforeCommit,
		"PastTheEndAtResume":       pastTheEndAtResume,
		"DeletedWhileRunning":      deletedWhileRunning,
		"VanishedAndTrimmed":       vanishedAndTrimmed,
		"BackfillIsRead":           backfillIsRead,
		"OtherOutbox":              otherOutbox,
		"KeyOutranksSubject":       keyOutranksSubject,
		"NewPartition":             newPartition,
		"NewPartitionWhileRunning": newPartitionWhileRunning,
		"NewPartitionAtUpgrade":    newPartitionAtUpgrade,
		"SecondCutover":            secondCutover,
		"NewDatabaseFindsGroup":    newDatabaseFindsGroup,
		"CrashWhileAdopting":       crashWhileAdopting,

		"DurableMirrorResumes":            durably(mirrorResumes),
		"DurableLateCommitSkipsNone":      durably(lateCommitSkipsNone),
		"DurableTrimWhileRunning":         durably(trimWhileRunning),
		"DurableNewPartition":             durably(newPartition),
		"DurableNewPartitionWhileRunning": durably(newPartitionWhileRunning),
		"DurableNewPartitionAfterRestore": durably(newPartitionAfterRestore),
		"DurableSkipComesBack":            durably(skipComesBack),
		"DurableRewindIsOvertaken":        durably(rewindIsOvertaken),
		"DurableToolMovesGroup":           durably(toolMovesGroup),
		"DurableOnlyOnePartitionWaits":    durably(onlyOnePartitionWaits),
		"DurableLateCommitIsNoLoss":       durably(lateCommitIsNoLoss),
		"DurableBrokersGoBack":            durably(brokersGoBack),
		"DurableCreatedAnewWhileStopped":  durably(createdAnewWhileStopped),
		"DurablePositionsAreGone":         durably(positionsAreGone),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newTrial(t, r))
		})
	}
}

// A trial has a topic with one partition, and a consumer of the same name. It is that consumer's [receive.Memory].
type trial struct {
	*testing.T
	receive.Memory
	r     reader
	k     *kgo.Client
	topic string
	sink  *sinktest.Sink
	db    *database // nil keeps the positions in memory
	from  time.Time // the consumer's start

	mu      sync.Mutex
	past    receive.Past
	losses  []receive.Loss
	refusal error // of Lost
}

func newTrial(t *testing.T, r reader) *trial {
	t.Helper()
	name := topic(t, r, 1, nil)
	return &trial{T: t, Memory: receive.MemoryOf(nil), r: r, k: r.open(t), topic: name, sink: &sinktest.Sink{Name: name}}
}

func (t *trial) locked(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

func (t *trial) Past() (past receive.Past) {
	t.locked(func() { past = t.past })
	return past
}

func (t *trial) Has(_ context.Context, d *receive.Delivery) (bool, error) {
	return slices.ContainsFunc(t.sink.Stored(), func(stored receive.Delivery) bool { return stored.ID == d.ID }), nil
}

func (t *trial) Lost(_ context.Context, loss receive.Loss) (err error) {
	t.locked(func() {
		if err = t.refusal; err == nil && !slices.ContainsFunc(t.losses, func(l receive.Loss) bool { return l.ID == loss.ID }) {
			t.losses = append(t.losses, loss)
		}
	})
	return err
}

// remembering is a source whose sink has a memory, and positions unless db is nil.
type remembering struct {
	receive.Source
	memory receive.Memory
	db     *database
}

func (s remembering) Receive(ctx context.Context, sink receive.Sink) error {
	if s.db != nil {
		ctx = position.WithKeeper(ctx, s.db)
	}
	return sinktest.Remembering(s.Source, s.memory).Receive(ctx, sink)
}

func (t *trial) source() receive.Source {
	return remembering{t.r.source(t, t.topic).StartingAt(t.from), t, t.db}
}

// stamp is the timestamp of the record with the number n. It is within a broker's default retention.
func stamp(n int) time.Time { return firstStamp.Add(time.Duration(n) * time.Second) }

var firstStamp = time.Now().Add(-time.Hour)

// send sends the numbers from first up to end.
func (t *trial) send(first, end int) {
	t.Helper()
	var records []*kgo.Record
	for n := first; n < end; n++ {
		records = append(records, &kgo.Record{Topic: t.topic, Value: []byte(strconv.Itoa(n)), Timestamp: stamp(n)})
	}
	must(t, t.r.send(t.Context(), records...))
}

// committed returns the group's offset and its metadata, or -1.
func (t *trial) committed() (int64, string) {
	if all, _ := kafkatest.Offsets(t.Context(), t.k, t.topic, t.topic); len(all) > 0 {
		return all[0].At, all[0].Metadata
	}
	return -1, ""
}

func (t *trial) commit(offset int64, metadata string) {
	t.Helper()
	must(t, kafkatest.Commit(t.Context(), t.k, t.topic, t.topic, 0, offset, metadata))
}

// finish stops an instance once it has committed the offset.
func (t *trial) finish(in *sinktest.Instance, offset int64) {
	t.Helper()
	in.Until(t, fmt.Sprint("a commit of offset ", offset), func() bool { at, _ := t.committed(); return at == offset })
	in.Stop()
}

// readTo runs an instance until it has committed the offset.
func (t *trial) readTo(offset int64) {
	t.Helper()
	t.finish(t.sink.Start(t, t.source()), offset)
}

// stored checks the numbers that were stored.
func (t *trial) stored(want string) {
	t.Helper()
	var got []string
	for _, d := range t.sink.Stored() {
		got = append(got, string(d.Body))
	}
	if strings.Join(got, " ") != want {
		t.Errorf("stored %v, want [%s]", got, want)
	}
}

// lost checks that there is one loss for each phrase, and returns the losses.
func (t *trial) lost(phrases ...string) (losses []receive.Loss) {
	t.Helper()
	t.locked(func() { losses = slices.Clone(t.losses) })
	if !slices.EqualFunc(losses, phrases, func(l receive.Loss, phrase string) bool {
		return l.Topic == t.topic && strings.Contains(l.Reason, phrase)
	}) {
		t.Fatalf("got the losses %+v, want %q", losses, phrases)
	}
	return losses
}

// replace reads five records, and replaces the topic with an empty one. It returns the mark of the old topic's offset.
func (t *trial) replace() string {
	t.Helper()
	t.send(0, 5)
	t.readTo(5)
	_, mark := t.committed()
	must(t, t.r.recreate(t.Context(), t.topic, 1))
	return mark
}

// MirrorMaker copies records with their timestamps, and offsets with their metadata. An offset may be a little early.
func mirrorResumes(t *trial) {
	mark := t.replace()
	t.send(0, 7)
	t.commit(4, mark)
	in := t.sink.StartBlocked(t, t.source())
	in.Lags(t, 3)
	in.Unblock()
	t.finish(in, 7)
	t.stored("0 1 2 3 4 4 5 6")
	t.lost("is a copy")
}

func lateCommitSkipsNone(t *trial) {
	t.commit(5, t.replace())
	t.send(5, 12)
	t.readTo(7)
	t.stored("0 1 2 3 4 5 6 7 8 9 10 11")
	t.lost("created anew")
}

// A mark with only a topic's id is valid for that topic alone. Versions that write such marks must not take ours for one.
func bareMarks(t *trial) {
	const bare = "outbox topic "
	mark := t.replace()
	if strings.HasPrefix(mark, bare) {
		t.Errorf("the mark is %q", mark)
	}
	t.send(0, 3)
	t.commit(2, bare+strings.Fields(mark)[2])
	t.readTo(3)
	_, mark = t.committed()
	t.send(3, 6)
	t.commit(4, bare+strings.Fields(mark)[2])
	t.readTo(6)
	t.stored("0 1 2 3 4 0 1 2 4 5")
	t.lost("created anew")
}

// Retention overtakes an instance that waits for room in its backlog. The client has fetched ahead by an unknown amount.
func trimWhileRunning(t *trial) {
	const sent = 10
	t.r.options = append(slices.Clip(t.r.options), kgo.FetchMaxPartitionBytes(1))
	for n := range sent {
		t.send(n, n+1)
	}
	in := t.sink.StartBlocked(t, t.source())
	in.Holds(t)
	must(t, kafkatest.Trim(t.Context(), t.k, t.topic))
	in.Unblock()
	t.finish(in, sent)
	if stored, lost := len(t.sink.Stored()), t.lost("retention.ms")[0].Messages; stored+int(lost) != sent {
		t.Errorf("of %d records, %d are stored and %d lost", sent, stored, lost)
	}
}

// A loss begins when the consumer last caught up. If it never has, the last record that it has read gives a time.
func trimHasItsBeginning(t *trial) {
	t.send(0, 2)
	t.readTo(2)
	for i, caughtUp := range []time.Time{{}, stamp(100)} {
		t.past.CaughtUp, t.losses = caughtUp, nil
		end := 5 + 3*i
		t.send(end-3, end)
		must(t, kafkatest.Empty(t.Context(), t.k, t.topic))
		t.readTo(int64(end))
		want := cmp.Or(caughtUp, stamp(1))
		if got := t.lost("retention.ms")[0]; got.Since.UnixMilli() != want.UnixMilli() || !got.OneTopic || got.Lasting {
			t.Errorf("got %+v, want a loss of one topic since %v", got, want)
		}
	}
}

func lossComesBeforeCommit(t *trial) {
	t.send(0, 5)
	must(t, kafkatest.Trim(t.Context(), t.k, t.topic))
	t.past.Resume, t.refusal = stamp(0), errors.New("the database fails on purpose")
	for _, offset := range []int64{-1, 1, 50} { // vanished, trimmed, past the end
		if offset >= 0 {
			t.commit(offset, "")
		}
		t.sink.Start(t, t.source()).Fails(t, "on purpose")
		if at, _ := t.committed(); at != offset {
			t.Errorf("the offset has moved from %d to %d", offset, at)
		}
	}
	t.stored("")
}

func pastTheEndAtResume(t *trial) {
	t.send(0, 6)
	t.commit(50, "")
	t.past.Resume = stamp(3)
	t.readTo(6)
	t.stored("3 4 5")
	t.lost("before offset 50")
}

func deletedWhileRunning(t *trial) {
	t.send(0, 2)
	in := t.sink.Start(t, t.source())
	in.Until(t, "a commit", func() bool { at, _ := t.committed(); return at == 2 })
	must(t, kafkatest.DeleteTopic(t.Context(), t.k, t.topic))
	in.Fails(t, "does not exist")
	t.lost("was deleted")
}

// Offsets and records expire at about the same age, so a long outage leaves no record from before Resume.
func vanishedAndTrimmed(t *trial) {
	t.send(0, 5)
	must(t, kafkatest.Trim(t.Context(), t.k, t.topic))
	t.past.Resume = stamp(1)
	t.readTo(5)
	t.stored("4")
	t.lost("has vanished")
}

// An empty partition gets an offset before the consumer counts as caught up, so old timestamps are not taken for history.
func backfillIsRead(t *trial) {
	in := t.sink.Start(t, t.source())
	in.Lags(t, 0)
	if at, _ := t.committed(); at != 0 {
		t.Fatalf("nothing waits, but the offset is %d", at)
	}
	in.Stop()
	t.past.Resume = time.Now()
	t.send(0, 3)
	t.readTo(3)
	t.stored("0 1 2")
	t.lost()
}

// Another outbox's offset is a loss only if it has passed records that were meant for this one.
func otherOutbox(t *trial) {
	t.past = receive.Past{Identity: "first"}
	t.send(0, 3)
	t.readTo(3)
	t.past = receive.Past{Identity: "second", Recent: stamp(3)}
	t.send(3, 6)
	t.readTo(6)
	t.lost()

	t.past = receive.Past{Identity: "first", Recent: stamp(0)}
	in := t.sink.Start(t, t.source())
	in.Until(t, "its own mark", func() bool { _, mark := t.committed(); return strings.Contains(mark, " first ") })
	in.Stop()
	// The source reports this twice, and a new hour makes it a new loss.
	t.losses = slices.CompactFunc(t.losses, func(a, b receive.Loss) bool { return a.Reason == b.Reason })
	t.lost("another consumer")
}

// Another producer orders events by the record's key, and gives each its own subject.
func keyOutranksSubject(t *trial) {
	for _, n := range []string{"1", "2"} {
		record := &kgo.Record{Topic: t.topic, Key: []byte("account-7"), Value: []byte(n)}
		for name, value := range map[string]string{"specversion": "1.0", "source": "/bank", "type": "booked", "id": n, "subject": "bookings/" + n} {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: "ce_" + name, Value: []byte(value)})
		}
		must(t, t.r.send(t.Context(), record))
	}
	c, err := consumer.New(outboxtest.New(t, outbox.Config{}), consumer.Config{Name: "ledger", Source: t.r.source(t, t.topic)})
	must(t, err)
	var failed atomic.Bool
	handled := make(chan string, 2)
	consumer.Handle(c, outbox.Event[int]{Topic: t.topic, Type: "booked"}, func(ctx context.Context, _ *sql.Tx, n int) error {
		if n == 1 && !failed.Swap(true) {
			return errors.New("the handler fails on purpose")
		}
		handled <- fmt.Sprint(consumer.Message(ctx).Key, " ", n)
		return nil
	})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = c.Run(t.Context()) })
	await.True(t, "both events", func() bool { return len(handled) == 2 })
	if got := <-handled + ", " + <-handled; got != "account-7 1, account-7 2" {
		t.Errorf("handled %s", got)
	}
}

// Compaction and transactions leave gaps between offsets.
func TestSourceGapsAreNoLoss(test *testing.T) {
	test.Parallel()
	c, r := newCluster(test, kfake.NumBrokers(1))
	t := newTrial(test, r)
	t.topic = topic(t, r, 1, map[string]string{"cleanup.policy": "compact"})
	t.sink.Name = t.topic
	k := r.open(t, kgo.TransactionalID("shop"))
	for n, key := range []string{"first", "aborted", "twice", "twice", "last"} {
		must(t, k.BeginTransaction())
		must(t, k.ProduceSync(t.Context(), &kgo.Record{Topic: t.topic, Key: []byte(key), Value: []byte(strconv.Itoa(n))}).FirstErr())
		must(t, k.EndTransaction(t.Context(), key != "aborted"))
	}
	c.Compact()
	t.commit(0, "")
	t.readTo(10)
	t.stored("0 3 4")
	t.lost()
}

// endEpochAt makes the leader say that the epoch before its own ends at an offset.
func endEpochAt(c *kfake.Cluster, topic string, offset int64) {
	c.ControlKey(kmsg.OffsetForLeaderEpoch.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		answer := request.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
		answer.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{
			Topic: topic, Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: offset}},
		}}
		return answer, nil, true
	})
}

// A new leader that lacks the newest records tells where its log differs.
func TestSourceReportsTruncation(test *testing.T) {
	test.Parallel()
	c, r := newCluster(test, kfake.NumBrokers(1))
	t := newTrial(test, r)
	t.send(0, 5)
	t.readTo(5)
	c.ShufflePartitionLeaders()
	endEpochAt(c, t.topic, 3)
	t.send(5, 6)
	in := t.sink.Start(t, t.source())
	t.finish(in, 6)
	if n := in.Offered.Load(); n < 3 {
		t.Errorf("%d records were read, want those from offset 3 on", n)
	}
	t.lost("before offset 5")
}

// A topic that is created anew between two looks is never seen to be missing.
func TestSourceReportsNewTopic(test *testing.T) {
	level.Long(test, "waits for the source's periodic checks")
	test.Parallel()
	c, r := newCluster(test, kfake.NumBrokers(1))
	t := newTrial(test, r)
	in := t.sink.Start(t, t.source())
	in.Lags(t, 0)
	must(t, c.DeleteTopic(t.topic))
	must(t, c.CreateTopic(t.topic, 1, nil))
	t.send(0, 2)
	t.finish(in, 2)
	t.stored("0 1")
	t.lost("was deleted")
}
