package command

import (
	"context"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

// delivered publishes an outbox's only message, and returns it.
func delivered(t *testing.T, s *cmdtest.Shell) relay.Message {
	t.Helper()
	r := s.Run(nil, "relay", "--until-empty", "--publish", "stdout:")
	m, err := cloudevents.Parse([]byte(r.Out))
	if err != nil {
		t.Fatalf("%v: %v", err, r)
	}
	return m
}

// A tombstone with a binary key goes from one topic through an outbox to another.
func TestKafkaBinaryKey(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders", "copy"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	k, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.ConsumeTopics("copy"))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	const key = "\x00\xff%41"
	if err := k.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: []byte(key)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	s := cmdtest.Migrated(t)
	url := "kafka://" + c.ListenAddrs()[0] + "?base64_keys=orders"
	receiver := s.Go("receive", "--plain", "--from", url+"&topics=orders&group=billing")
	receiver.Await("the record", func() bool { return s.Status("ready") == 1 })
	receiver.Stop()
	s.OK("", "relay", "--until-empty", "--publish", url+"&topic=copy")
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	if got := k.PollFetches(ctx).Records(); len(got) != 1 || string(got[0].Key) != key || got[0].Value != nil {
		t.Errorf("got %+v, want a tombstone with the key %q", got, key)
	}
}

func TestRedisBinaryField(t *testing.T) {
	t.Parallel()
	addr := redisServer(t, "")
	c := goredis.NewClient(&goredis.Options{Addr: addr, Password: "hunter2"})
	defer c.Close()
	const body = "\x08\x96\x01"
	await.NoError(t, "the entry", func(ctx context.Context) error { return c.Do(ctx, "xadd", "orders", "*", "payload", body).Err() })
	s := cmdtest.Migrated(t)
	from := "redis://:hunter2@" + addr + "?streams=orders&group=billing"
	stored := func() bool { return s.Status("ready") == 1 }
	receiver := s.Go("receive", "--plain", "--from", from)
	receiver.Await("the entry", stored)
	receiver.Stop()
	if r := s.Run(nil, "relay", "--until-empty", "--publish", "stdout:"); s.Status("dead") != 1 || !strings.Contains(r.Err, "--body-field") {
		t.Fatalf("got %v, want a dead message and the remedy", r)
	}

	s.OK("", "requeue", "--type", "outbox.undecodable")
	receiver = s.Go("receive", "--body-field", "payload", "--from", from)
	receiver.Await("the decoded entry", stored)
	receiver.Stop()
	if m := delivered(t, s); string(m.Payload) != body {
		t.Errorf("got the payload %q, want %q", m.Payload, body)
	}
}
