package nats_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

func TestPublisher(t *testing.T) {
	level.Gate(t, "runs the publishers' suite")
	t.Parallel()
	b := natstest.New(t, natstest.Config{})
	js := natstest.Connect(t, b.Address)
	grace := time.Hour
	open := func(addr string, options ...natsgo.Option) (relay.Publisher, error) {
		options = append(options, natsgo.UserInfo(user, password), natsgo.ReconnectWait(50*time.Millisecond))
		return nats.Connect("nats://"+addr, nats.Config{MissingGrace: grace}, options...)
	}
	target := publishtest.Target{
		New:   func(context.Context) (relay.Publisher, error) { return open(b.Address, natsgo.Timeout(await.Patience)) },
		Topic: func(ctx context.Context) (string, error) { return newTopic(ctx, js, jetstream.StreamConfig{}) },
		Consume: func(ctx context.Context, topic string) ([]publishtest.Received, error) {
			return consume(ctx, js, topic)
		},
		Kill: b.Kill, Start: b.Start,
		Pause: b.Pause, Resume: b.Resume,
		Network: &publishtest.Network{
			Address: b.Address,
			New: func(_ context.Context, addr string) (relay.Publisher, error) {
				// With so short a ping interval, a late pong closes the connection. Only the network scenarios
				// tolerate that.
				return open(addr, natsgo.PingInterval(time.Second))
			},
		},
		Full: func(ctx context.Context) (string, func(context.Context) error, error) {
			topic, err := newTopic(ctx, js, jetstream.StreamConfig{MaxMsgs: 10, Discard: jetstream.DiscardNew})
			return topic, unlimited(js, topic), err
		},
		Partial: func(ctx context.Context) (string, error) {
			return newTopic(ctx, js, jetstream.StreamConfig{MaxMsgs: 500, Discard: jetstream.DiscardNew})
		},
		Later: func(context.Context) (string, func(context.Context) error, error) {
			topic := "topic." + uuid.NewString()
			return topic, unlimited(js, topic), nil
		},
		Expiring: func(ctx context.Context) (relay.Publisher, func(context.Context) error, func(context.Context) error, error) {
			rotate := func(ctx context.Context, secret string) error {
				b.Users = "{user: rotating, password: " + secret + "}"
				return errors.Join(b.Kill(ctx), b.Start(ctx))
			}
			if err := rotate(ctx, "old"); err != nil {
				return nil, nil, nil, err
			}
			var secret atomic.Value
			secret.Store("old")
			p, err := nats.Connect(b.Address, nats.Config{}, natsgo.UserInfoHandler(func() (string, string) { return "rotating", secret.Load().(string) }))
			return p, func(ctx context.Context) error { return rotate(ctx, "new") }, func(context.Context) error { secret.Store("new"); return nil }, err
		},
		TooLarge:     1 << 20, // exceeds the limit once headers are added
		Deduplicates: true, KeepsNil: true, Secret: password,
	}
	suite.LongExceptMain(t, suite.Publishers)
	publishtest.Run(t, target)
	grace, target.Unknown, target.Remedy, target.Unroutable = time.Millisecond, "topic.nowhere", "nats stream add", "no topic.*"
	t.Run("ShortGrace", func(t *testing.T) { suite.Run(t, target, suite.Missing) })
}

// unlimited returns a function that gives the topic a stream without limits.
func unlimited(js jetstream.JetStream, topic string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: streamOf(topic), Subjects: []string{topic}})
		return err
	}
}

// dial returns a publisher that closes with the test.
func dial(tb testing.TB, b *natstest.Server, c nats.Config, options ...natsgo.Option) *nats.Publisher {
	tb.Helper()
	p, err := nats.Connect(b.Address, c, append([]natsgo.Option{natsgo.UserInfo(user, password), patient}, options...)...)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = p.Close() })
	return p
}

// stream returns the topic of a new stream. It waits for a cluster to form.
func stream(tb testing.TB, js jetstream.JetStream, c jetstream.StreamConfig) (topic string) {
	tb.Helper()
	c.Name = newName() // a try that times out may still create the stream
	eventually(tb, "a new stream", func(ctx context.Context) (err error) {
		topic, err = newTopic(ctx, js, c)
		return err
	})
	return topic
}

// try publishes a message that may get no answer.
func try(ctx context.Context, p relay.Publisher, m relay.Message) error {
	ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	return p.Publish(ctx, []relay.Message{m})[0]
}

// says returns nil if err contains text.
func says(err error, text string) error {
	if err != nil && strings.Contains(err.Error(), text) {
		return nil
	}
	return errors.Join(fmt.Errorf("want an error with %q", text), err)
}

// Whichever limit a stream has reached, the error names a remedy that works, and costs no attempt.
func TestFullStreamNamesTheRemedy(t *testing.T) {
	for name, c := range map[string]struct {
		server   natstest.Config
		maxBytes int64
	}{
		"stream":  {maxBytes: 1 << 20},
		"account": {server: natstest.Config{Limits: "max_file: 1MB"}},
		"server":  {server: natstest.Config{Storage: "1MB"}},
	} {
		t.Run(name, func(t *testing.T) {
			server := natstest.New(t, c.server)
			js := natstest.Connect(t, server.Address)
			config := jetstream.StreamConfig{MaxBytes: c.maxBytes, Discard: jetstream.DiscardNew}
			topic := stream(t, js, config)
			p := dial(t, server, nats.Config{})
			send := func(ctx context.Context) error {
				m := message(topic)
				m.Payload = make([]byte, 100_000)
				return p.Publish(ctx, []relay.Message{m})[0]
			}
			var err error
			await.True(t, "a refusal", func() bool {
				err = send(t.Context())
				return err != nil
			})
			if !relay.IsUnavailable(err) || !strings.Contains(err.Error(), "--max-age") {
				t.Fatalf("got %v, want an error that costs no attempt and names --max-age", err)
			}
			config.Name = streamOf(topic)
			config.Subjects = []string{topic}
			config.MaxAge = 100 * time.Millisecond
			if _, err := js.UpdateStream(t.Context(), config); err != nil {
				t.Fatal(err)
			}
			await.NoError(t, "room in the stream", send)
		})
	}
}

func TestManualsStreamHasAnAge(t *testing.T) {
	page, err := os.ReadFile("../../docs/deliver/brokers/nats.md")
	if err != nil {
		t.Fatal(err)
	}
	if command := regexp.MustCompile(`nats stream add .*`).FindString(string(page)); !strings.Contains(command, "--max-age") {
		t.Errorf("the stream of %q would fill the server's storage", command)
	}
}

// TestRefusals covers refusals caused by the server's configuration.
func TestRefusals(t *testing.T) {
	b := natstest.New(t, natstest.Config{})
	js := natstest.Connect(t, b.Address)
	connectWith := func(c nats.Config) relay.Publisher { return dial(t, b, c) }
	topic := func(c jetstream.StreamConfig) string { return stream(t, js, c) }
	small := topic(jetstream.StreamConfig{MaxMsgSize: 2000})
	full := topic(jetstream.StreamConfig{MaxMsgs: 1, Discard: jetstream.DiscardNew})
	silent := topic(jetstream.StreamConfig{NoAck: true})
	sealed := topic(jetstream.StreamConfig{})
	if _, err := js.UpdateStream(t.Context(), jetstream.StreamConfig{Name: streamOf(sealed), Subjects: []string{sealed}, Storage: jetstream.FileStorage, Sealed: true}); err != nil {
		t.Fatal(err)
	}
	p := connectWith(nats.Config{})
	large := message(small)
	large.Payload = make([]byte, 3000)
	headers := message(small)
	headers.Headers = map[string]string{"a": strings.Repeat("ü", 20_000)}

	// The server accepts a message after refusing one of the same key, so the publisher cannot
	// keep order.
	errs := suite.Publish(t, p, large, message(small), headers)
	if !relay.IsPermanent(errs[0]) || errs[1] != nil || !relay.IsPermanent(errs[2]) {
		t.Errorf("too large for the stream: %v, want the first and the last refused permanently", errs)
	}
	if _, ok := p.(relay.Orderer); ok {
		t.Error("the publisher is a relay.Orderer, but cannot keep order")
	}
	errs = suite.Publish(t, p, message(full), message(full))
	if errs[0] != nil || !relay.IsBackpressure(errs[1]) {
		t.Errorf("a full stream: %v, want backpressure for the second message", errs)
	}
	if err := suite.Publish(t, p, message(sealed))[0]; !relay.IsPermanent(err) {
		t.Errorf("a sealed stream: %v, want it refused permanently", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := p.Publish(ctx, []relay.Message{message(silent)})[0]; !errors.Is(err, context.DeadlineExceeded) || relay.IsPermanent(err) {
		t.Errorf("a stream without acknowledgements: %v, want context.DeadlineExceeded", err)
	}
	await.True(t, "all slots of the window to be free", func() bool { return reflect.ValueOf(p).Elem().FieldByName("window").Len() == 0 })
	if err := suite.Publish(t, connectWith(nats.Config{Stream: "OTHER"}), message(small))[0]; !relay.IsPermanent(err) || !strings.Contains(err.Error(), "OTHER") {
		t.Errorf("a stream other than Config.Stream: %v, want it refused permanently", err)
	}
	mapped := connectWith(nats.Config{Subject: func(topic string) string { return "topic." + topic }, Stream: streamOf(small), Window: 1})
	if errs := suite.Publish(t, mapped, message(streamOf(small)), message(streamOf(small))); errors.Join(errs...) != nil {
		t.Errorf("a mapped topic: got %v, want both messages accepted", errs)
	}
	for _, bad := range []string{"", "a b", "a..b", ".a", "a.", "a.*", "a.>", "$JS.API.INFO", "_INBOX.x", "a\r\nPUB b 1", "a\xff"} {
		err := suite.Publish(t, p, message(bad))[0]
		if !relay.IsPermanent(err) {
			t.Errorf("topic %q: %v, want it refused permanently", bad, err)
		}
	}
}

// The first error must name the cause, because it is the only error of an outage that the relay logs at once.
func TestFirstErrorHasTheCause(t *testing.T) {
	b := natstest.New(t, natstest.Config{NoStreams: true})
	p, err := nats.Connect("nats://"+user+":sesame@"+b.Address, nats.Config{}, patient)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	_, err = p.Probe(t.Context())
	if err := says(err, "Authorization Violation"); err != nil {
		t.Error(err)
	}
}

// The error for an unusable server explains why, without showing the credentials.
func TestUnusableServer(t *testing.T) {
	b := natstest.New(t, natstest.Config{NoStreams: true})
	for name, c := range map[string]struct {
		password, want string
	}{
		"no JetStream":   {password, "enable it"},
		"wrong password": {"sesame", "Authorization Violation"},
	} {
		p, err := nats.Connect("nats://"+user+":"+c.password+"@"+b.Address, nats.Config{}, patient)
		if err != nil {
			t.Fatal(err)
		}
		eventually(t, name, func(context.Context) error {
			err = suite.Publish(t, p, message("topic"))[0]
			return says(err, c.want)
		})
		if !relay.IsUnavailable(err) || strings.Contains(err.Error(), c.password) {
			t.Errorf("%s: %v, want it unavailable and no password", name, err)
		}
		eventually(t, name, func(ctx context.Context) error {
			_, err = p.Probe(ctx)
			return says(err, c.want)
		})
		if got, want := passthrough.LoggedIn(err), c.password == password; got != want {
			t.Errorf("%s: the probe counts as a login: %t, want %t", name, got, want)
		}
		_ = p.Close()
	}
	for _, bad := range []string{"nats://app:hunter2@[::1", "nats://app:hunter2@host:port", "nats://app:hunter2,x@127.0.0.1:1", "nats://app:x@127.0.0.1:1/hunter2@127.0.0.1", "127.0.0.1:1,app:x@127.0.0.1:1#hunter2@h"} {
		if _, err := nats.Connect(bad, nats.Config{}); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("Connect: %v, want an error without the password", err)
		}
	}
}

func TestFullAccount(t *testing.T) {
	b := natstest.New(t, natstest.Config{Limits: "max_file: 2KB"})
	topic, p := stream(t, natstest.Connect(t, b.Address), jetstream.StreamConfig{}), dial(t, b, nats.Config{})
	var m relay.Message
	for range 10 {
		m = message(topic)
		suite.Publish(t, p, m)
	}
	if err := suite.Publish(t, p, m)[0]; !relay.IsBackpressure(err) || says(err, "10002") != nil {
		t.Errorf("Publish = %v, want backpressure with code 10002", err)
	}
}

func TestPermissions(t *testing.T) {
	t.Parallel()
	b := natstest.New(t, natstest.Config{
		Users: `{user: narrow, password: x, permissions: {publish: "topic.>", subscribe: "mine.>"}}`,
	})
	topic, narrow := stream(t, natstest.Connect(t, b.Address), jetstream.StreamConfig{}), natsgo.UserInfo("narrow", "x")
	pauses := func(p relay.Publisher, topic, why string) {
		eventually(t, "a pause", func(ctx context.Context) error {
			err := try(ctx, p, message(topic))
			if !relay.IsUnavailable(err) {
				return fmt.Errorf("got %w", err)
			}
			return says(err, why)
		})
	}
	pauses(dial(t, b, nats.Config{}, narrow), topic, "inbox prefix")
	p := dial(t, b, nats.Config{}, narrow, natsgo.CustomInboxPrefix("mine"))
	// A denied request ends by its timeout. On a slow machine, the denial comes after that.
	await.NoError(t, "an outage that names the permission", func(context.Context) error {
		err := suite.Publish(t, p, message("topic.without.stream"))[0]
		if !relay.IsUnavailable(err) {
			t.Fatalf("got %v, want an outage", err)
		}
		return says(err, "STREAM.NAMES")
	})
	suite.Recalls(t, p, topic)
	pauses(p, "other", `may not publish to "other"`)
	if found, err := p.Probe(t.Context()); err != nil || !strings.Contains(found.Summary, "no permission") {
		t.Errorf("Probe = %+v, %v, want a summary that mentions the missing permission", found, err)
	}
	if err := suite.Publish(t, p, message(topic))[0]; err != nil {
		t.Error(err)
	}
}

func TestProbe(t *testing.T) {
	b := natstest.New(t, natstest.Config{})
	js := natstest.Connect(t, b.Address)
	probe := func(c nats.Config) []string {
		p := dial(t, b, c)
		var found relay.Broker
		var err error
		await.True(t, "a probe that does not time out", func() bool {
			found, err = p.Probe(t.Context())
			return !errors.Is(err, context.DeadlineExceeded)
		})
		if err != nil || !strings.Contains(found.Summary, b.Address) {
			t.Fatalf("Probe = %+v, %v, want a summary with the server's address", found, err)
		}
		return found.Warnings
	}
	risky := map[string]jetstream.StreamConfig{
		"interest retention": {Retention: jetstream.InterestPolicy},
		"memory storage":     {Storage: jetstream.MemoryStorage},
		"persist mode":       {PersistMode: jetstream.AsyncPersistMode},
		"no_ack":             {NoAck: true},
	}
	for want, c := range risky {
		topic := stream(t, js, c)
		for _, c := range []nats.Config{{Stream: streamOf(topic)}, {ProbeSubject: topic}} {
			if got := probe(c); len(got) != 1 || !strings.Contains(got[0], want) {
				t.Errorf("Probe warned %q, want one warning about %s", got, want)
			}
		}
	}
	// The following streams must not cause a warning.
	stream(t, js, jetstream.StreamConfig{})
	read := stream(t, js, risky["interest retention"])
	if _, err := js.CreateConsumer(t.Context(), streamOf(read), jetstream.ConsumerConfig{Durable: "reader"}); err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "cache", Storage: jetstream.MemoryStorage}); err != nil {
		t.Fatal(err)
	}
	if got := probe(nats.Config{}); len(got) != len(risky) {
		t.Errorf("got %q, want %d warnings", got, len(risky))
	}
}

func TestPlainHeaders(t *testing.T) {
	b := natstest.New(t, natstest.Config{})
	js := natstest.Connect(t, b.Address)
	m := message(stream(t, js, jetstream.StreamConfig{}))
	plain := map[string]string{"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "X-Tenant": "a b"}
	m.Headers = map[string]string{"Nats-Rollup": "all", "Status": "404", "Note": "Nats-Msg-Id: 1"}
	maps.Copy(m.Headers, plain)
	if err := suite.Publish(t, dial(t, b, nats.Config{PlainHeaders: []string{"*"}}), m)[0]; err != nil {
		t.Fatal(err)
	}
	s, err := js.Stream(t.Context(), streamOf(m.Topic))
	if err != nil {
		t.Fatal(err)
	}
	raw, err := s.GetMsg(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	for name := range m.Headers {
		if got := raw.Header.Get(name); got != plain[name] {
			t.Errorf("header %s is %q, want %q", name, got, plain[name])
		}
	}
	if got, err := nats.Decode(raw.Header, raw.Data); err != nil || !maps.Equal(got.Headers, m.Headers) {
		t.Errorf("decoded %v (%v), want %v", got.Headers, err, m.Headers)
	}
}

// The caller's connection stays open.
func TestNew(t *testing.T) {
	b := natstest.New(t, natstest.Config{})
	js := natstest.Connect(t, b.Address)
	topic := stream(t, js, jetstream.StreamConfig{})
	for range 2 {
		p, err := nats.New(js.Conn(), nats.Config{Source: "/shop"})
		if err != nil {
			t.Fatal(err)
		}
		if err := suite.Publish(t, p, message(topic))[0]; err != nil {
			t.Error(err)
		}
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	}
	for _, bad := range []nats.Config{{Source: "a b"}, {Window: -1}} {
		if _, err := nats.New(js.Conn(), bad); err == nil {
			t.Errorf("%+v was accepted, want an error", bad)
		}
	}
}

// BenchmarkPublish publishes to a server with file storage, with and without pipelining.
func BenchmarkPublish(b *testing.B) {
	server := natstest.New(b, natstest.Config{})
	topic := stream(b, natstest.Connect(b, server.Address), jetstream.StreamConfig{})
	for _, window := range []int{1, 1024} {
		b.Run(fmt.Sprintf("window=%d", window), func(b *testing.B) {
			suite.Benchmark(b, dial(b, server, nats.Config{Window: window}), topic, 1)
		})
	}
}
