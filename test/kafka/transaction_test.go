package kafka_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// transactionally runs a test with the transaction protocols of Kafka 4 and of earlier
// versions.
func transactionally(t *testing.T, test func(t *testing.T, cluster *kfake.Cluster, r reader)) {
	t.Parallel()
	for name, options := range map[string][]kfake.Opt{"newest": nil, "3.8": {kfake.MaxVersions(kversion.V3_8_0())}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster, r := newCluster(t, append(options, kfake.NumBrokers(2))...)
			test(t, cluster, r)
		})
	}
}

// leased returns a message of lane 3 with the given lease epoch.
func leased(topic, key string, epoch int64) relay.Message {
	m := suite.Message(topic, key)
	m.Epoch = epoch
	return m
}

// sees checks which keys a read-committed consumer gets, up to a final message from another
// producer.
func sees(t *testing.T, r reader, topic string, keys ...string) {
	t.Helper()
	m := suite.Message(topic, "end")
	m.Lane = 9
	accepted(t, connect(t, r, kafka.Config{TransactionalID: "end"}), m)
	k, err := r.client(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var got []string
	for len(got) == 0 || got[len(got)-1] != "end" {
		f := k.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("the consumer timed out, probably behind an open transaction, after reading %q", got)
		}
		f.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Key)) })
	}
	if got = got[:len(got)-1]; !slices.Equal(got, keys) {
		t.Errorf("the consumer gets %q, want %q", got, keys)
	}
}

func accepted(t *testing.T, p relay.Publisher, ms ...relay.Message) {
	t.Helper()
	if err := errors.Join(suite.Publish(t, p, ms...)...); err != nil {
		t.Fatal(err)
	}
}

func fenced(t *testing.T, errs []error) {
	t.Helper()
	for _, err := range errs {
		if !relay.IsUnavailable(err) || !strings.Contains(err.Error(), `another relay has the lane's transactional id "shop-3"`) {
			t.Errorf("Publish = %v, want an Unavailable error saying that another relay has the transactional id", err)
		}
	}
}

// A topic's first message may be acknowledged before the client has stored the partitions. The
// client then commits nothing and reports success. This race hits about once in 2,400 tries, so
// the test catches it in about one run of four.
func TestFirstMessageOfTopicIsCommitted(t *testing.T) {
	level.Long(t, "keeps all cores busy")
	const lanes, each = 16, 40
	// More threads than processors make the system preempt the client between its steps.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(64))
	for name, options := range map[string][]kfake.Opt{"newest": nil, "3.8": {kfake.MaxVersions(kversion.V3_8_0())}} {
		t.Run(name, func(t *testing.T) {
			topics := make([]string, lanes*each)
			for i := range topics {
				topics[i] = fmt.Sprintf("topic-%d", i)
			}
			cluster, r := newCluster(t, append(options, kfake.NumBrokers(1), kfake.SeedTopics(1, topics...))...)
			var commits, aborts, late atomic.Int64
			cluster.ControlKey(int16(kmsg.EndTxn), func(req kmsg.Request) (kmsg.Response, error, bool) {
				cluster.KeepControl()
				if req.(*kmsg.EndTxnRequest).Commit {
					commits.Add(1)
				} else {
					aborts.Add(1)
				}
				return nil, nil, false
			})
			p := connect(t, r, kafka.Config{TransactionalID: "shop"})
			busy, stop := context.WithCancel(t.Context())
			defer stop()
			for range 12 {
				go func() {
					for n := 0; busy.Err() == nil; n++ {
						runtime.KeepAlive(n)
					}
				}()
			}
			var calls sync.WaitGroup
			for lane := range lanes {
				calls.Go(func() {
					for _, topic := range topics[lane*each : (lane+1)*each] {
						m := suite.Message(topic, "a")
						m.Lane = lane
						for _, err := range p.Publish(t.Context(), []relay.Message{m}) {
							if timedOut(err) {
								late.Add(1)
							} else if err != nil {
								t.Error(err)
							}
						}
					}
				})
			}
			calls.Wait()
			accepted := int64(len(topics)) - late.Load()
			if accepted == 0 || commits.Load() < accepted || commits.Load()+aborts.Load() > int64(len(topics))+late.Load() {
				t.Errorf("%d transactions were accepted, %d committed and %d aborted, want one commit for each accepted transaction", accepted, commits.Load(), aborts.Load())
			}
		})
	}
}

func TestStaleRelayIsFenced(t *testing.T) {
	transactionally(t, func(t *testing.T, _ *kfake.Cluster, r reader) { staleRelayIsFenced(t, r) })
}

func staleRelayIsFenced(t *testing.T, r reader) {
	stale, owner := connect(t, r, kafka.Config{TransactionalID: "shop"}), connect(t, r, kafka.Config{TransactionalID: "shop"})
	name := topic(t, r, 1, nil)
	accepted(t, stale, leased(name, "a", 5))
	accepted(t, owner, leased(name, "b", 6))
	fenced(t, suite.Publish(t, stale, leased(name, "stale", 5), leased(name, "stale, too", 5)))
	accepted(t, owner, leased(name, "c", 6))
	// Other lanes are unaffected.
	other := leased(name, "d", 5)
	other.Lane = 4
	accepted(t, stale, other)
	// The stale relay regains the lane, with a gap in the epochs.
	accepted(t, stale, leased(name, "e", 7))
	fenced(t, suite.Publish(t, owner, leased(name, "stale", 6)))
	accepted(t, owner, leased(name, "f", 8))
	sees(t, r, name, "a", "b", "c", "d", "e", "f")
}

// The old owner is about to commit when the new owner publishes.
func TestStaleCommitIsFenced(t *testing.T) {
	transactionally(t, func(t *testing.T, cluster *kfake.Cluster, r reader) {
		stale, owner := connect(t, r, kafka.Config{TransactionalID: "shop"}), connect(t, r, kafka.Config{TransactionalID: "shop"})
		name := topic(t, r, 1, nil)
		accepted(t, stale, leased(name, "a", 5))
		var errs []error
		var first atomic.Bool
		cluster.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
			if first.Swap(true) {
				return nil, nil, false
			}
			cluster.SleepControl(func() { errs = suite.Publish(t, owner, leased(name, "b", 6)) })
			return nil, nil, false
		})
		fenced(t, suite.Publish(t, stale, leased(name, "stale", 5), leased(name, "stale, too", 5)))
		if err := errors.Join(errs...); err != nil {
			t.Error(err)
		}
		accepted(t, owner, leased(name, "c", 6))
		sees(t, r, name, "a", "b", "c")
	})
}

func TestOwnerTakesTheProducerBack(t *testing.T) {
	transactionally(t, func(t *testing.T, _ *kfake.Cluster, r reader) { ownerTakesTheProducerBack(t, r) })
}

// A relay that stalled before its first call fences the lane's new owner when it resumes. The
// owner's next call fences that relay in turn.
func ownerTakesTheProducerBack(t *testing.T, r reader) {
	late, owner := connect(t, r, kafka.Config{TransactionalID: "shop"}), connect(t, r, kafka.Config{TransactionalID: "shop"})
	name := topic(t, r, 1, nil)
	accepted(t, owner, leased(name, "a", 6))
	accepted(t, late, leased(name, "late", 5))
	fenced(t, suite.Publish(t, owner, leased(name, "b", 6)))
	accepted(t, owner, leased(name, "b", 7))
	fenced(t, suite.Publish(t, late, leased(name, "stale", 5)))
	sees(t, r, name, "a", "late", "b")
}

// Records stay invisible if the broker refuses the commit or does not answer it.
func TestCommitFails(t *testing.T) {
	transactionally(t, func(t *testing.T, cluster *kfake.Cluster, r reader) {
		p := connect(t, r, kafka.Config{TransactionalID: "shop"})
		name := topic(t, r, 3, nil)
		accepted(t, p, leased(name, "a", 5))
		for _, c := range []struct {
			err         *kerr.Error
			unavailable bool
			want        string
		}{
			{kerr.TransactionalIDAuthorizationFailed, true, `Write and Describe on the transactional id "shop-3"`},
			{kerr.TransactionAbortable, true, "TRANSACTION_ABORTABLE"},
			{kerr.UnknownServerError, false, "UNKNOWN_SERVER_ERROR"},
		} {
			cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Err: c.err, Count: 1})
			for _, err := range suite.Publish(t, p, leased(name, "lost", 5), leased(name, "lost, too", 5)) {
				if err == nil || relay.IsPermanent(err) || relay.IsUnavailable(err) != c.unavailable || !strings.Contains(err.Error(), c.want) {
					t.Errorf("Publish = %v, want a retryable error with unavailable = %t and the text %q", err, c.unavailable, c.want)
				}
			}
		}
		hold := make(chan struct{})
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		cluster.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
			cancel(context.DeadlineExceeded) // a timer could fire before the commit is sent
			cluster.SleepControl(func() { <-hold })
			return nil, errors.New("the connection is gone"), true
		})
		if err := p.Publish(ctx, []relay.Message{leased(name, "lost", 5)})[0]; err == nil || relay.IsPermanent(err) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a commit without an answer: got %v, want a retryable error", err)
		}
		close(hold)
		accepted(t, p, leased(name, "b", 5))
		got, err := r.consume(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		for i := range got {
			if key := got[i].Key; key != "a" && key != "b" {
				t.Errorf("the consumer got key %q, want only a and b", key)
			}
		}
		if len(got) != 2 {
			t.Errorf("%d messages arrived, want 2", len(got))
		}
	})
}

// A lane keeps its producer, unless too many producers are idle or another relay may have held the lane.
func TestProducersAreKept(t *testing.T) {
	t.Parallel()
	cluster, r := newCluster(t, kfake.NumBrokers(1))
	var made atomic.Int32
	cluster.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		made.Add(1)
		return nil, nil, false
	})
	p := connect(t, r, kafka.Config{TransactionalID: "shop", Clients: 2})
	name := topic(t, r, 1, nil)
	for n, c := range []struct {
		lane  int
		epoch int64
		made  int32
	}{
		{1, 5, 1}, {1, 5, 1}, {2, 5, 2}, {1, 6, 2}, // the next epoch keeps the producer
		{1, 8, 3}, {1, 7, 4}, // a skipped epoch, then a lower one, as after a database lost commits
		{3, 1, 5}, {1, 7, 5}, // evicts lane 2's producer
		{2, 5, 6}, {1, 7, 6}, {3, 1, 7},
	} {
		m := leased(name, "a", c.epoch)
		m.Lane = c.lane
		accepted(t, p, m)
		if got := made.Load(); got != c.made {
			t.Errorf("call %d, of lane %d and epoch %d: %d producers were made, want %d", n, c.lane, c.epoch, got, c.made)
		}
	}
	a, b := leased(name, "a", 1), leased(name, "b", 1)
	b.Lane++
	for _, err := range suite.Publish(t, p, a, b) {
		if err == nil || !strings.Contains(err.Error(), "several lanes") {
			t.Errorf("a call with several lanes: got %v, want an error that says so", err)
		}
	}
}

// BenchmarkTransactions publishes calls of 500 messages, as BenchmarkPublish does.
func BenchmarkTransactions(b *testing.B) {
	server := kafkatest.New(b)
	r := reader{server.Address, []kgo.Opt{kafkatest.Auth()}}
	name := topic(b, r, 6, nil)
	for _, c := range []kafka.Config{{}, {TransactionalID: "shop"}} {
		b.Run(fmt.Sprintf("transactions=%t", c.TransactionalID != ""), func(b *testing.B) {
			p := connect(b, r, c, kafkatest.Auth())
			suite.Benchmark(b, p, name, 100)
		})
	}
}

// A fenced relay counts no attempts, parks nothing and continues with its next lease.
func TestRelayGoesOn(t *testing.T) {
	t.Parallel()
	_, r := newCluster(t, kfake.NumBrokers(1))
	name := topic(t, r, 1, nil)
	db, err := sqlite.Open(":memory:")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	o, err := outbox.New(db, sqlite.New(), outbox.Config{Lanes: 1})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := o.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	const keys = 5
	p, other := connect(t, r, kafka.Config{TransactionalID: "shop"}), connect(t, r, kafka.Config{TransactionalID: "shop"})
	var fences atomic.Int32
	taken := relay.PublisherFunc(func(ctx context.Context, ms []relay.Message) []error {
		if fences.Load() == 0 { // between two calls of the lane's owner
			accepted(t, p, ms[0])
			m := suite.Message(name, "other")
			m.Lane = ms[0].Lane
			accepted(t, other, m)
		}
		errs := p.Publish(ctx, ms)
		if relay.IsUnavailable(errors.Join(errs...)) {
			fences.Add(1)
		}
		return errs
	})
	for round := range 2 {
		err := o.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
			for key := range keys {
				if _, err := o.Enqueue(ctx, tx, outbox.Message{Topic: name, Key: fmt.Sprint(key), Type: "tried", Revision: int64(round + 1)}); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	run, err := relay.New(o, taken, relay.Config{UntilEmpty: true, PublishConcurrency: 1, Workers: 1})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := run.Run(ctx); err != nil {
		t.Fatal(err)
	}
	got, err := r.records(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	last := make(map[string]int64)
	for _, record := range got {
		m, err := kafka.Decode(record)
		if err != nil || m.Attempt != 1 {
			t.Errorf("key %s, revision %d: published at attempt %d (decode error %v), want attempt 1", m.Key, m.Revision, m.Attempt, err)
		}
		if m.Key != "other" && m.Revision != last[m.Key] && m.Revision != last[m.Key]+1 {
			t.Errorf("key %s: revision %d follows %d, want the same or the next revision", m.Key, m.Revision, last[m.Key])
		}
		last[m.Key] = m.Revision
	}
	if fences.Load() != 1 || len(last) != keys+1 || len(got) != 2*keys+2 { // one message was accepted twice
		t.Errorf("got %d records, %d keys and %d fences, want %d, %d and 1", len(got), len(last), fences.Load(), 2*keys+2, keys+1)
	}
}

// A lane's new owner needs a new producer, so relays should not pass lanes around.
func TestTransactionsReportLaneSessions(t *testing.T) {
	t.Parallel()
	_, r := newCluster(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	for id, want := range map[string]bool{"": false, "shop": true} {
		reported := false
		ctx := passthrough.OnLaneSession(t.Context(), func() { reported = true })
		p := connect(t, r, kafka.Config{TransactionalID: id})
		if err := errors.Join(p.Publish(ctx, []relay.Message{leased("orders", "a", 1)})...); err != nil {
			t.Fatal(err)
		}
		if reported != want {
			t.Errorf("with the transactional id %q, a session was reported: %v, want %v", id, reported, want)
		}
	}
}
