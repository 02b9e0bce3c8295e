package nats_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/backuptest"
	"github.com/outbox-suite/outbox/internal/testing/jobtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/publish/sourcetest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

func TestSource(t *testing.T) {
	level.Gate(t, "runs the sources' suite")
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	js := natstest.Connect(t, b.Address)
	proxied := func(_ context.Context, addr, topic string) (receive.Source, error) {
		return nats.NewSource("nats://"+user+":"+password+"@"+addr, nats.SourceConfig{Subjects: []string{topic}})
	}
	durableOf := func(topic string) string { return strings.ReplaceAll(topic, ".", "-") }
	target := sourcetest.Target{
		Outbox: backuptest.Outbox, Backup: backuptest.Backup,
		New: func(_ context.Context, topic string) (receive.Source, error) {
			return nats.NewSource(b.URL(), nats.SourceConfig{Subjects: []string{topic}}, patient)
		},
		Topic: func(ctx context.Context) (topic string, err error) {
			err = await.Poll(ctx, func(ctx context.Context) (err error) { // js may be reconnecting
				topic, err = newTopic(ctx, js, jetstream.StreamConfig{})
				return err
			})
			return topic, err
		},
		Publisher: func(context.Context) (relay.Publisher, error) { return nats.Connect(b.URL(), nats.Config{}, patient) },
		Send: func(ctx context.Context, topic string, headers map[string]string, body []byte) error {
			m := natsgo.NewMsg(topic)
			for name, value := range headers {
				m.Header.Set(name, value)
			}
			m.Data = body
			_, err := js.PublishMsg(ctx, m)
			return err
		},
		Recreate: func(ctx context.Context, topic string) error {
			return errors.Join(js.DeleteStream(ctx, streamOf(topic)), unlimited(js, topic)(ctx))
		},
		Trim: func(ctx context.Context, topic string) error { return trim(ctx, js, streamOf(topic), 1) },
		Forget: func(ctx context.Context, topic string) error {
			return js.DeleteConsumer(ctx, streamOf(topic), durableOf(topic))
		},
		CutBack: func(ctx context.Context, topic string, keep int) error {
			return cutBack(ctx, b, js, streamOf(topic), durableOf(topic), keep)
		},
		SharesPosition: true,
		Network:        &sourcetest.Network{Address: b.Address, New: proxied},
		Kill:           b.Kill, Start: b.Start,
		Prefix: "ce-", Secret: password, Patience: await.Patience,
	}
	jobtest.RunLong(t, target)
	suite.LongExceptMain(t, suite.Sources)
	sourcetest.Run(t, target)
}

// shop is a stream of numbered messages, with a sink for them.
type shop struct {
	*numbered.Sink
	t       *testing.T
	servers string
	js      jetstream.JetStream
	name    string
	sent    int
	routed  bool // requests pass between servers, and so can get lost

	pullTimedOut atomic.Bool
}

// newShop creates a stream that takes the subjects NAME.>, where NAME is its name.
func newShop(t *testing.T, servers string, c jetstream.StreamConfig) *shop {
	t.Helper()
	s := &shop{Sink: &numbered.Sink{TB: t}, t: t, servers: servers, js: natstest.Connect(t, servers), name: strings.NewReplacer("/", "_", ".", "_").Replace(t.Name())}
	s.routed = strings.Contains(servers, ",")
	s.create(c)
	return s
}

func (s *shop) create(c jetstream.StreamConfig) {
	c.Name, c.Subjects = s.name, []string{s.name + ".>"}
	s.eventually("a new stream", func(ctx context.Context) error {
		_, err := s.js.CreateStream(ctx, c)
		return err
	})
}

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// send sends the next n messages, padded to size. They take turns between NAME.a and NAME.b.
func (s *shop) send(n, size int) {
	for range n {
		s.sent++
		s.eventually("a message to be accepted", func(ctx context.Context) error {
			_, err := s.js.Publish(ctx, s.name+[]string{".a", ".b"}[s.sent%2], numbered.Body(s.sent, size), jetstream.WithMsgID(fmt.Sprint(s.sent)))
			return err
		})
	}
}

func (s *shop) source(c nats.SourceConfig, options ...natsgo.Option) *nats.Source {
	if len(c.Subjects) == 0 && c.Stream == "" {
		c.Stream = s.name
	}
	source, err := nats.NewSource(s.servers, c, append([]natsgo.Option{natsgo.UserInfo(user, password), patient}, options...)...)
	s.must(err)
	return source
}

// durable creates the consumer's durable, as an operator would.
func (s *shop) durable(c jetstream.ConsumerConfig) (consumer jetstream.Consumer) {
	c.Durable = numbered.Consumer
	s.eventually("a new durable", func(ctx context.Context) (err error) {
		consumer, err = s.js.CreateConsumer(ctx, s.name, c)
		return err
	})
	return consumer
}

// take takes n deliveries and does not acknowledge them, like an instance that dies.
func (s *shop) take(c jetstream.Consumer, n int) (taken []jetstream.Msg) {
	batch, err := c.Fetch(n, jetstream.FetchMaxWait(5*time.Minute), jetstream.FetchHeartbeat(time.Minute))
	s.must(err)
	for m := range batch.Messages() {
		taken = append(taken, m)
	}
	if len(taken) < n {
		s.t.Fatalf("took %d of %d messages: %v", len(taken), n, batch.Error())
	}
	return taken
}

func (s *shop) awaitInfo(what string, done func(*jetstream.ConsumerInfo) bool) {
	s.t.Helper()
	s.eventually(what, func(ctx context.Context) error {
		c, err := s.js.Consumer(ctx, s.name, numbered.Consumer)
		if err == nil && !done(c.CachedInfo()) {
			err = fmt.Errorf("%+v", c.CachedInfo())
		}
		return err
	})
}

// awaitAll waits until every message is stored and acknowledged.
func (s *shop) awaitAll() {
	s.t.Helper()
	s.Await(s.sent)
	s.awaitInfo("all acknowledgements", func(i *jetstream.ConsumerInfo) bool { return i.NumAckPending == 0 && i.NumPending == 0 })
}

func TestWaitingIncludesUnacknowledged(t *testing.T) {
	t.Parallel()
	s := newShop(t, natstest.New(t, natstest.Config{}).Address, jetstream.StreamConfig{})
	c := s.durable(jetstream.ConsumerConfig{AckWait: time.Hour})
	s.send(5, 0)
	s.take(c, 5)
	m := newMemory()
	_, release := s.hold()
	defer release()
	s.connect(m, s.source(nats.SourceConfig{}))
	s.awaitMemory(m, "a count of all five", func() bool { return m.waiting == 5 })
}

// The messages of a dead instance come first, long before the server would redeliver them.
func TestSourceCatchesUp(t *testing.T) {
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	for _, retention := range []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.InterestPolicy, jetstream.WorkQueuePolicy} {
		t.Run(retention.String(), func(t *testing.T) {
			s := newShop(t, b.Address, jetstream.StreamConfig{Retention: retention})
			subjects := []string{s.name + ".b", s.name + ".a"}
			c := s.durable(jetstream.ConsumerConfig{FilterSubjects: subjects, AckWait: time.Hour})
			rounds := 3
			if retention == jetstream.LimitsPolicy {
				rounds = 52 // more than a batch
			}
			for range rounds {
				s.send(10, 0)
				_, err := s.js.Publish(t.Context(), s.name+".other", []byte("not for this consumer"))
				s.must(err)
			}
			// A redelivery from the middle must not hide the messages on either side.
			s.must(s.take(c, s.sent-5)[12].Nak())
			s.Run(s.source(nats.SourceConfig{Subjects: subjects}))
			s.Await(s.sent)
			s.send(10, 0)
			s.Await(s.sent)
		})
	}
	t.Run("OnlyARedelivery", func(t *testing.T) {
		s := newShop(t, b.Address, jetstream.StreamConfig{})
		c := s.durable(jetstream.ConsumerConfig{AckWait: time.Hour})
		s.send(10, 0)
		s.must(s.take(c, 10)[4].Nak())
		s.Run(s.source(nats.SourceConfig{}))
		s.Await(5)
		s.send(1, 0)
		s.Await(s.sent)
	})
	t.Run("DeletedMessage", func(t *testing.T) {
		s := newShop(t, b.Address, jetstream.StreamConfig{})
		c := s.durable(jetstream.ConsumerConfig{AckWait: time.Hour})
		s.send(1, 0)
		ack, err := s.js.Publish(t.Context(), s.name+".a", []byte("deleted"))
		s.must(err)
		s.send(3, 0)
		s.take(c, 3)
		stream, err := s.js.Stream(t.Context(), s.name)
		s.must(err)
		s.must(stream.DeleteMsg(t.Context(), ack.Sequence))
		s.Run(s.source(nats.SourceConfig{}))
		s.Await(s.sent)
	})
	for _, policy := range []jetstream.DeliverPolicy{jetstream.DeliverByStartSequencePolicy, jetstream.DeliverByStartTimePolicy, jetstream.DeliverNewPolicy} {
		t.Run("NotBeforeTheStart_"+policy.String(), func(t *testing.T) {
			s := newShop(t, b.Address, jetstream.StreamConfig{})
			s.junk("a", 1)
			config := jetstream.ConsumerConfig{AckWait: time.Hour, DeliverPolicy: policy}
			switch policy {
			case jetstream.DeliverByStartSequencePolicy:
				config.OptStartSeq = 2
			case jetstream.DeliverByStartTimePolicy:
				start := s.stream().CachedInfo().State.LastTime.Add(time.Nanosecond)
				config.OptStartTime = &start
			default:
			}
			c := s.durable(config)
			s.send(4, 0)
			s.take(c, 2)
			s.Run(s.source(nats.SourceConfig{}))
			s.Await(s.sent)
		})
	}
	t.Run("SameID", func(t *testing.T) {
		s := newShop(t, b.Address, jetstream.StreamConfig{})
		c := s.durable(jetstream.ConsumerConfig{AckWait: time.Hour})
		var got []string
		s.Before = func(_ context.Context, batch []receive.Delivery) {
			for _, d := range batch {
				if string(d.Body) == "1" {
					got = append(got, fmt.Sprint(d))
				}
			}
		}
		s.send(2, 0)
		first := s.take(c, 1)[0]
		stop := s.Run(s.source(nats.SourceConfig{}))
		s.Await(s.sent)
		s.must(first.Nak())
		s.awaitAll()
		if stop(); len(got) < 2 || len(slices.Compact(got)) != 1 {
			t.Errorf("a message that was read and then delivered came as %q, want it twice and equal", got)
		}
	})
}

// On each retention, the source creates a durable that works, and it removes no message that is not its own.
func TestSourceCreatesItsDurable(t *testing.T) {
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	for retention, left := range map[jetstream.RetentionPolicy]uint64{jetstream.LimitsPolicy: 21, jetstream.InterestPolicy: 1, jetstream.WorkQueuePolicy: 1} {
		t.Run(retention.String(), func(t *testing.T) {
			s := newShop(t, b.Address, jetstream.StreamConfig{Retention: retention})
			_, err := s.js.CreateConsumer(t.Context(), s.name, jetstream.ConsumerConfig{Durable: "other", FilterSubject: s.name + ".other"})
			s.must(err)
			for range 2 {
				s.Run(s.source(nats.SourceConfig{Subjects: []string{s.name + ".a", s.name + ".b", s.name + ".a"}}))
			}
			s.awaitInfo("a durable that pins", func(i *jetstream.ConsumerInfo) bool { return i.Config.PriorityPolicy == jetstream.PriorityPolicyPinned })
			s.send(10, 0)
			_, err = s.js.Publish(t.Context(), s.name+".other", nil)
			s.must(err)
			s.send(10, 0)
			s.awaitAll()
			eventually(t, fmt.Sprint(left, " messages in the stream"), func(ctx context.Context) error {
				stream, err := s.js.Stream(ctx, s.name)
				if err == nil && stream.CachedInfo().State.Msgs != left {
					err = fmt.Errorf("%+v", stream.CachedInfo().State)
				}
				return err
			})
		})
	}
}

func TestSourceRefuses(t *testing.T) {
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	for remedy, c := range map[string]jetstream.ConsumerConfig{
		"push":               {DeliverSubject: "pushed"},
		"ack_policy":         {AckPolicy: jetstream.AckNonePolicy},
		"explicit":           {AckPolicy: jetstream.AckAllPolicy},
		"skips":              {DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy, FilterSubject: "TestSourceRefuses_skips.>"},
		"--deliver":          {DeliverPolicy: jetstream.DeliverLastPolicy},
		"max_deliver":        {MaxDeliver: 5},
		"headers_only":       {HeadersOnly: true},
		"inactive_threshold": {InactiveThreshold: time.Hour},
		"filter":             {FilterSubject: "TestSourceRefuses_filter.b"},
		"max_bytes":          {MaxRequestMaxBytes: 1000, FilterSubject: "TestSourceRefuses_max_bytes.*"},
	} {
		t.Run(remedy, func(t *testing.T) {
			s := newShop(t, b.Address, jetstream.StreamConfig{})
			if c.Durable = numbered.Consumer; c.DeliverSubject != "" {
				_, err := s.js.CreatePushConsumer(t.Context(), s.name, c)
				s.must(err)
			} else {
				s.durable(c)
			}
			s.send(1, 2000)
			s.Run(s.source(nats.SourceConfig{Subjects: []string{s.name + ".*"}}))
			// The stream's name has the remedy too, so look for the space before it.
			if s.AwaitError(" " + remedy); s.Seen().Stored > 0 {
				t.Error("the source stored a message")
			}
			if text := s.Seen().Err.Error(); strings.Contains(text, "another durable") && !strings.Contains(text, "handled again") {
				t.Errorf("the error does not say what a new durable costs: %s", text)
			}
		})
	}
	for remedy, c := range map[string]nats.SourceConfig{
		"nats stream add NONE --max-age":              {Stream: "NONE"},
		"nats stream add --subjects 'typo' --max-age": {Subjects: []string{"TestSourceRefuses_push.a", "typo"}},
		"run a source for each":                       {Subjects: []string{"*.a"}},
		"check the domain":                            {Stream: "NONE", Domain: "typo"},
	} {
		s := &shop{Sink: &numbered.Sink{TB: t}, t: t, servers: b.Address}
		stop := s.Run(s.source(c))
		s.AwaitError(remedy)
		stop()
	}
}

// The permissions in the package comment suffice, and an error names one that is missing.
func TestSourcePermissions(t *testing.T) {
	t.Parallel()
	const stream = "TestSourcePermissions"
	needs := []string{
		"$JS.API.CONSUMER.CREATE." + stream + ".>", "$JS.API.STREAM.NAMES", "$JS.API.CONSUMER.INFO." + stream + ".billing",
		"$JS.API.STREAM.MSG.GET." + stream, "$JS.API.CONSUMER.MSG.NEXT." + stream + ".billing", "$JS.ACK.>",
	}
	var users strings.Builder
	for i := range len(needs) + 1 { // user i lacks permission i
		granted := slices.Concat(needs[:i], needs[min(i+1, len(needs)):])
		fmt.Fprintf(&users, "{user: u%d, password: %s, permissions: {publish: [\"%s\"], subscribe: \"_INBOX.>\"}}\n", i, password, strings.Join(granted, `", "`))
	}
	s := newShop(t, natstest.New(t, natstest.Config{Users: users.String()}).Address, jetstream.StreamConfig{})
	run := func(i int) func() {
		return s.Run(s.source(nats.SourceConfig{Subjects: []string{stream + ".>"}}, natsgo.UserInfo(fmt.Sprint("u", i), password)))
	}
	s.send(1, 0)
	for i, need := range needs {
		stop := run(i)
		s.AwaitError(`Publish to "` + strings.TrimSuffix(need, ">"))
		stop()
	}
	run(len(needs))
	s.send(1, 0)
	s.awaitAll()
}

// Batches stay small when messages are large, whether they are delivered or read from the stream.
func TestSourceLimitsBytes(t *testing.T) {
	level.Long(t, "sends large messages")
	t.Parallel()
	s := newShop(t, natstest.New(t, natstest.Config{Options: `max_payload: 8MB; write_deadline: "1h"`}).Address, jetstream.StreamConfig{})
	c := s.durable(jetstream.ConsumerConfig{AckWait: time.Hour})
	s.send(40, 500_000)
	s.take(c, 20)
	s.Run(s.source(nats.SourceConfig{}))
	if s.Await(s.sent); s.Seen().Largest > 5<<20 {
		t.Errorf("a batch had %d bytes, want about 4 MiB at most", s.Seen().Largest)
	}
	s.send(1, 5<<20)
	s.send(1, 0)
	s.Await(s.sent)
}

// The source keeps within the limits of an operator's durable.
func TestSourceKeepsRequestLimits(t *testing.T) {
	t.Parallel()
	s := newShop(t, natstest.New(t, natstest.Config{}).Address, jetstream.StreamConfig{})
	s.durable(jetstream.ConsumerConfig{MaxAckPending: 2, MaxRequestBatch: 3, MaxRequestExpires: 200 * time.Millisecond, MaxRequestMaxBytes: 1000})
	s.send(20, 300)
	for range 2 {
		s.Run(s.source(nats.SourceConfig{}))
	}
	s.awaitAll()
}

// An instance that wakes after the stream was created anew must not acknowledge the new stream's messages.
func TestSourceAfterANewStream(t *testing.T) {
	t.Parallel()
	s := newShop(t, natstest.New(t, natstest.Config{}).Address, jetstream.StreamConfig{})
	holding, wake := make(chan struct{}), make(chan struct{})
	stall := sync.OnceFunc(func() {
		close(holding)
		select {
		case <-wake:
			time.Sleep(time.Second) // longer than a source trusts its durable
		case <-t.Context().Done():
		}
	})
	s.Before = func(context.Context, []receive.Delivery) { stall() }
	s.send(1, 0)
	s.Run(s.source(nats.SourceConfig{}))
	<-holding
	s.must(s.js.DeleteStream(t.Context(), s.name))
	s.create(jetstream.StreamConfig{})
	c := s.durable(jetstream.ConsumerConfig{AckWait: time.Hour})
	s.send(2, 0)
	s.take(c, 1)
	close(wake)
	s.Await(s.sent)
}

func TestSourceBehindALeafNode(t *testing.T) {
	t.Parallel()
	port := freeport.Address(freeport.For(t))
	hub := natstest.New(t, natstest.Config{Domain: "hub", Options: fmt.Sprintf("max_payload: 30000\nleafnodes {listen: %q}", port)})
	leaf := natstest.New(t, natstest.Config{Domain: "leaf", Options: fmt.Sprintf(`max_payload: 30000; leafnodes {remotes: [{url: "nats://%s:%s@%s", account: shop}]}`, user, password, port)})
	s := newShop(t, hub.Address, jetstream.StreamConfig{})
	c := s.durable(jetstream.ConsumerConfig{AckWait: time.Hour})
	s.send(2, 20_000) // the largest size that the package comment allows
	s.take(c, 1)
	s.servers, s.routed = leaf.Address, true
	s.Run(s.source(nats.SourceConfig{Domain: "hub"}))
	s.Await(s.sent)
}

// Headers keep their names and values, and the server's own is left out.
func TestSourceReadsHeaders(t *testing.T) {
	t.Parallel()
	s := newShop(t, natstest.New(t, natstest.Config{}).Address, jetstream.StreamConfig{})
	var got receive.Delivery
	s.Before = func(_ context.Context, batch []receive.Delivery) { got = batch[0] }
	_, err := s.js.PublishMsg(t.Context(), &natsgo.Msg{Subject: s.name + ".a", Data: numbered.Body(1, 0), Header: natsgo.Header{
		"Ce-Subject": {"a%20b"}, "Content-Type": {"text/plain"}, "Status": {"404", "408"},
	}})
	s.must(err)
	stop := s.Run(s.source(nats.SourceConfig{}))
	s.Await(1)
	stop()
	const want = "[{subject a b} {datacontenttype text/plain}] [{Ce-Subject a%20b} {Content-Type text/plain} {Status 404} {Status 408}]"
	if text := fmt.Sprint(got.Attributes, got.Headers); text != want {
		t.Errorf("got the attributes and headers %s, want %s", text, want)
	}
}

// Three instances keep order, and invent no loss, while leaders step down and servers are killed.
func TestSourceInACluster(t *testing.T) {
	level.Long(t, "starts a cluster")
	t.Parallel()
	nodes, servers := cluster(t, "", "")
	for name, c := range map[string]struct {
		retention           jetstream.RetentionPolicy
		filtered, untracked bool
	}{
		"Limits":             {retention: jetstream.LimitsPolicy},
		"WorkQueue":          {retention: jetstream.WorkQueuePolicy},
		"UntrackedWorkQueue": {retention: jetstream.WorkQueuePolicy, untracked: true},
		"FilteredInterest":   {retention: jetstream.InterestPolicy, filtered: true},
	} {
		t.Run(name, func(t *testing.T) {
			// The stream begins as if older messages were gone. Replicas would apply a real trim at different times.
			s, m := newShop(t, servers, jetstream.StreamConfig{Replicas: 3, Duplicates: time.Hour, Retention: c.retention, FirstSeq: 6}), newMemory()
			m.untracked = c.untracked
			var config nats.SourceConfig
			if c.filtered {
				config.Subjects = []string{s.name + ".a", s.name + ".b"}
			} else {
				s.send(1, 0)
			}
			s.Before = func(context.Context, []receive.Delivery) { time.Sleep(20 * time.Millisecond) } // so that faults hit messages in flight
			for range 3 {
				s.Run(remembering{s.source(config), m})
			}
			s.awaitPull()
			send := func() {
				for range 10 {
					s.send(20, 0)
					if c.filtered {
						s.must(s.js.Conn().Publish(s.name+".other", nil))
					}
				}
			}
			for _, n := range nodes {
				send()
				s.Await(s.sent - 100)
				s.must(s.js.Conn().Publish("$JS.API.CONSUMER.LEADER.STEPDOWN."+s.name+"."+numbered.Consumer, nil))
				send()
				s.must(n.Kill(t.Context()))
				send()
				s.Await(s.sent)
				s.must(n.Start(t.Context()))
			}
			s.awaitAll()
			s.awaitIntact(m)
		})
	}
}
