package nats_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/freeport"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/relay"
)

// cluster starts three servers that can hold a replicated stream. Now and then a new cluster's
// leader never learns of the third server; cluster then starts over.
func cluster(t *testing.T, program, account string) (nodes []*broker, servers string) {
	t.Helper()
	var err error
	for range 5 {
		nodes, servers = startNodes(t, program, account)
		if err = formed(t.Context(), connect(t, servers)); err == nil {
			return nodes, servers
		}
		t.Logf("the cluster did not form: %v", err)
		for _, n := range nodes {
			_ = n.kill(t.Context())
		}
	}
	t.Fatalf("no cluster formed: %v", err)
	return nil, ""
}

// formed waits until the cluster can place three replicas.
func formed(ctx context.Context, js jetstream.JetStream) error {
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "formed", Replicas: 3})
		cancel()
		if err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

func startNodes(t *testing.T, program, account string) (nodes []*broker, servers string) {
	t.Helper()
	configs := make([]serverConfig, 3)
	var routes, addresses []string
	for i := range configs {
		configs[i] = serverConfig{Name: fmt.Sprintf("n%d", i), Port: freeport.For(t), Port2: freeport.For(t), Store: t.TempDir(), Program: program, Account: account}
		routes = append(routes, fmt.Sprintf("nats://127.0.0.1:%d", configs[i].Port2))
		addresses = append(addresses, fmt.Sprintf("127.0.0.1:%d", configs[i].Port))
	}
	for _, c := range configs {
		c.Routes = routes
		nodes = append(nodes, newBroker(t, c))
	}
	return nodes, strings.Join(addresses, ",")
}

func await(t *testing.T, what string, done func(ctx context.Context) error) {
	t.Helper()
	deadline := time.Now().Add(60 * time.Second)
	for {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		err := done(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %v", what, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// answers waits until the leader of a topic's stream answers, without storing
// anything.
func answers(ctx context.Context, js jetstream.JetStream, topic string) error {
	for {
		_, err := js.Publish(ctx, topic, nil, jetstream.WithExpectLastSequence(1_000_000))
		var api *jetstream.APIError
		if errors.As(err, &api) && api.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequence {
			return nil
		}
		if ctx.Err() != nil {
			return err
		}
	}
}

// The scenarios hold when the stream's leader is killed and restarted. A single remaining node
// accepts nothing.
func TestCluster(t *testing.T) {
	long.Skip(t)
	t.Parallel()
	nodes, servers := cluster(t, "", "")
	js := connect(t, servers)
	topic := stream(t, js, jetstream.StreamConfig{Replicas: 3})
	leader := func(ctx context.Context) (*broker, error) {
		stream, err := js.Stream(ctx, topic[len("topic."):])
		if err != nil {
			return nil, err
		}
		for _, n := range nodes {
			if c := stream.CachedInfo().Cluster; c != nil && n.Name == c.Leader {
				return n, nil
			}
		}
		return nil, fmt.Errorf("no leader among %v", stream.CachedInfo().Cluster)
	}
	var killed *broker
	target := publishtest.Target{
		New: func(context.Context) (relay.Publisher, error) {
			return nats.Connect(servers, nats.Config{}, natsgo.UserInfo(user, password), natsgo.ReconnectWait(50*time.Millisecond))
		},
		Topic: func(ctx context.Context) (string, error) {
			var err error
			for ctx.Err() == nil { // no leader just after a node was killed
				if topic, err = newTopic(ctx, js, jetstream.StreamConfig{Replicas: 3}); err == nil {
					return topic, answers(ctx, js, topic)
				}
				time.Sleep(100 * time.Millisecond)
			}
			return "", err
		},
		Consume: func(ctx context.Context, topic string) ([]publishtest.Received, error) {
			return consume(ctx, js, topic)
		},
		Kill: func(ctx context.Context) (err error) {
			if killed, err = leader(ctx); err != nil {
				return err
			}
			return killed.kill(ctx)
		},
		Start:        func(ctx context.Context) error { return killed.start(ctx) },
		Deduplicates: true, KeepsNil: true, Secret: password,
	}
	match := "^(Accept/EverythingArrives|Order/AcrossOutage)$"
	if os.Getenv("OUTBOX_FULL") != "" { // each kill costs elections, which take seconds
		match = "^(Accept/.*|Header/.*|Order/AcrossOutage|Duplicate/.*|Outage/KilledInMidPublish|Concurrent/.*)$"
	}
	suite.Run(t, target, match)

	p, err := target.New(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer p.(*nats.Publisher).Close()
	for _, n := range nodes[:2] {
		_ = n.kill(t.Context())
	}
	await(t, "one node of three to be unavailable", func(ctx context.Context) error {
		err := p.Publish(ctx, []relay.Message{message(topic)})[0]
		if err == nil || relay.IsPermanent(err) {
			t.Fatalf("with one node of three: %v, want that it is tried again", err)
		}
		if !relay.IsUnavailable(err) {
			return err
		}
		return nil
	})
	for _, n := range nodes[:2] {
		if err := n.start(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	await(t, "publish after two nodes came back", func(ctx context.Context) error {
		err := p.Publish(ctx, []relay.Message{message(topic)})[0]
		if relay.IsPermanent(err) {
			t.Fatalf("while two nodes come back: %v", err)
		}
		return err
	})
}

// A 2.10 leader without followers cannot store a message, yet it acknowledges the retry.
func TestAckWithoutSequence(t *testing.T) {
	long.Skip(t)
	t.Parallel()
	program := filepath.Join(t.TempDir(), "server210.exe")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", "testdata/server210", "-race=false", "-buildvcs=false", "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("build nats-server 2.10: %v: %s", err, out)
	}
	nodes, servers := cluster(t, program, "")
	js := connect(t, servers)
	topic := stream(t, js, jetstream.StreamConfig{Replicas: 3})
	var leader int
	await(t, "a leader", func(ctx context.Context) error {
		s, err := js.Stream(ctx, topic[len("topic."):])
		if err != nil {
			return err
		}
		if leader = slices.IndexFunc(nodes, func(n *broker) bool { return n.Name == s.CachedInfo().Cluster.Leader }); leader < 0 {
			return errors.New("none yet")
		}
		return nil
	})
	p := dial(t, nodes[leader], nats.Config{})
	await(t, "a first message", func(ctx context.Context) error { return try(ctx, p, message(topic)) })
	if found, _ := p.Probe(t.Context()); len(found.Warnings) != 1 || !strings.Contains(found.Warnings[0], "older than 2.11") {
		t.Errorf("the warnings are %q", found.Warnings)
	}
	for _, follower := range slices.Delete(nodes, leader, leader+1) {
		_ = follower.kill(t.Context())
	}
	m := message(topic)
	await(t, "an acknowledgement without a sequence", func(ctx context.Context) error {
		err := try(ctx, p, m)
		if err == nil || relay.IsPermanent(err) {
			t.Fatalf("with one node of three: %v, want it tried again", err)
		}
		return says(err, "without a sequence")
	})
}

// The server finds no stream for a mapped subject, whether the stream is missing or down.
func TestMappedSubject(t *testing.T) {
	long.Skip(t)
	t.Parallel()
	nodes, _ := cluster(t, "", `mappings {"alias.*": "topic.{{wildcard(1)}}"}`)
	name := stream(t, connect(t, nodes[0].address()), jetstream.StreamConfig{Placement: &jetstream.Placement{Tags: []string{nodes[2].Name}}})[len("topic."):]
	m := message("alias." + name)
	named := dial(t, nodes[0], nats.Config{Stream: name, MissingGrace: -1})
	await(t, "a mapped message", func(ctx context.Context) error { return try(ctx, named, m) })
	answer := func(p relay.Publisher, m relay.Message, text string) (err error) {
		await(t, m.Topic, func(ctx context.Context) error {
			if err = p.Publish(ctx, []relay.Message{m})[0]; relay.IsPermanent(err) {
				return nil
			}
			return says(err, text)
		})
		return err
	}
	if err := answer(named, message("typo"), "no stream takes"); !relay.IsPermanent(err) {
		t.Errorf("the stream is up and does not take the subject: %v, want it refused for good", err)
	}
	_ = nodes[2].kill(t.Context())
	if err := answer(named, m, "no leader"); !relay.IsUnavailable(err) {
		t.Errorf("the named stream is down: %v, want it unavailable", err)
	}
	if err := answer(dial(t, nodes[0], nats.Config{}), m, "no stream takes"); !relay.IsBackpressure(err) {
		t.Errorf("an unnamed stream is down: %v, want a grace period", err)
	}
	if err := answer(dial(t, nodes[0], nats.Config{Stream: "NONE", MissingGrace: -1}), m, "no stream takes"); !relay.IsPermanent(err) {
		t.Errorf("the named stream is missing: %v, want it refused for good", err)
	}
}
