package command

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/publish/kafka"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestRelayToKafka(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(3, "shop.orders", "all"), kfake.EnableSASL(),
		kfake.Superuser("SCRAM-SHA-256", "app", "hunter2"), kfake.Superuser("SCRAM-SHA-512", "app", "hunter2"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	addrs := strings.Join(c.ListenAddrs(), ",")
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 3, "a", "b")
	s.Env["OUTBOX_KAFKA_USER"], s.Env["OUTBOX_KAFKA_PASSWORD"] = "app", "hunter2"
	s.OK("", "relay", "--publish", "kafka://"+addrs+"/?prefix=shop.&clients=2", "--until-empty", "--source", "/shop")
	s.Env["OUTBOX_KAFKA_PASSWORD"] = "wrong"
	s.EnqueueKeys("orders", 1, "a")
	s.OK("", "relay", "--publish", "kafka://"+addrs+"?topic=all&sasl=scram-sha-256&transactional_id=shop&password_file="+cmdtest.PasswordFile(t), "--until-empty")
	s.EnqueueKeys("nowhere", 1, "lost")
	r := s.Run(nil, "relay", "--publish", "kafka://app:hunter2@"+addrs+"?missing_grace=1ms", "--until-empty")
	if r.Code != 0 || s.Status("dead") != 1 || !strings.Contains(r.Err, "--create --topic nowhere") || strings.Contains(r.Err, "hunter2") {
		t.Errorf("got %d dead messages, want 1, exit code 0, and the remedy but no password in the log: %v", s.Status("dead"), r)
	}

	k, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.SASL(scram.Auth{User: "app", Pass: "hunter2"}.AsSha256Mechanism()),
		kgo.ConsumeTopics("shop.orders", "all"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	n := make(map[string]int)
	for n["shop.orders"]+n["all"] < 7 {
		f := k.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatal(n, f.Err())
		}
		f.EachRecord(func(r *kgo.Record) {
			n[r.Topic]++
			if m, err := kafka.Decode(r); err != nil || m.Topic != "orders" || r.Attrs.IsTransactional() != (r.Topic == "all") {
				t.Errorf("Decode (error %v) = %+v, want topic orders, and a transaction only in Kafka topic all", err, m)
			}
		})
	}
	if n["shop.orders"] != 6 || n["all"] != 1 {
		t.Errorf("records by topic = %v, want 6 in shop.orders and 1 in all", n)
	}
}

func TestKafkaPlainWithoutTLS(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.EnableSASL(), kfake.Superuser("PLAIN", "app", "hunter2"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	url := "kafka://app:hunter2@" + c.ListenAddrs()[0] + "?sasl=plain"
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a")
	if r := s.Run(nil, "relay", "--until-empty", "--publish", url); r.Code == 0 || !strings.Contains(r.Err, "tls=false") {
		t.Errorf("got %v, want a refusal with the remedy", r)
	}
	s.OK("", "relay", "--until-empty", "--publish", url+"&tls=false")
	if n := s.Status("ready") + s.Status("retry") + s.Status("dead"); n != 0 {
		t.Errorf("%d messages are left, want none", n)
	}
}

// kafkaWithLogin starts kfake, adds a SASL mechanism that kfake itself lacks, and returns the broker's URL.
func kafkaWithLogin(t *testing.T, mechanism, reply string, valid func(login string) bool) string {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	c.ControlKey(int16(kmsg.SASLHandshake), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if got := r.(*kmsg.SASLHandshakeRequest).Mechanism; got != mechanism {
			t.Errorf("mechanism %s, want %s", got, mechanism)
		}
		return r.ResponseKind(), nil, true
	})
	c.ControlKey(int16(kmsg.SASLAuthenticate), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		answer := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		answer.SASLAuthBytes, answer.SessionLifetimeMillis = []byte(reply), 2000
		if !valid(string(r.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)) {
			answer.ErrorCode = kerr.SaslAuthenticationFailed.Code
		}
		return answer, nil, true
	})
	return "kafka://" + c.ListenAddrs()[0]
}

func TestKafkaOAuthTokenIsRenewed(t *testing.T) {
	t.Parallel()
	var valid atomic.Value
	valid.Store("hunter2")
	file := cmdtest.PasswordFile(t)
	url := kafkaWithLogin(t, "OAUTHBEARER", "", func(login string) bool {
		return login == "n,,\x01auth=Bearer "+valid.Load().(string)+"\x01pool=7\x01\x01"
	}) + "?sasl=oauthbearer&clients=1&sasl_extensions=pool=7&token_file=" + file
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a")
	s.RunUntilSaid("circuit breaker opened for the destination", "relay", "--publish", url, "--grace", "1s") // the login requires TLS
	p := s.Go("relay", "--publish", url+"&tls=false", "--breaker-max", "1s", "--max-attempts", "1")
	delivered := func() bool { return s.Status("ready")+s.Status("retry")+s.Status("held")+s.Status("dead") == 0 }
	p.Await("the first delivery", delivered)
	valid.Store("renewed")
	p.Await("the end of the session", func() bool {
		s.EnqueueKeys("orders", 1, "a")
		return strings.Contains(p.Err.String(), "the credentials")
	})
	cmdtest.WriteFile(t, file, "renewed\r\n")
	p.Await("delivery with the new token", delivered)
	if r := p.Stop(); strings.Contains(r.Err, "hunter2") {
		t.Errorf("the log shows the token: %v", r)
	}
}

func TestKafkaIAM(t *testing.T) {
	cmdtest.MadeUpAWS(t)
	var login atomic.Value
	url := kafkaWithLogin(t, "AWS_MSK_IAM", "{}", func(got string) bool { login.Store(got); return true })
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a")
	s.OK("", "relay", "--until-empty", "--publish", url+"?sasl=aws-msk-iam&tls=false")
	got, _ := login.Load().(string)
	for _, want := range []string{`"x-amz-credential":"MADEUP/`, "/eu-west-1/kafka-cluster/", `"x-amz-security-token":"session"`, "x-amz-signature"} {
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("the login is %s, want %s and no secret key", got, want)
		}
	}
}

func TestKafkaRecordOptions(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(31, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	k, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.ConsumeTopics("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s := cmdtest.Migrated(t)
	for code, name := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		s.OK(`{"topic":"orders","key":"123456789","type":"t","headers":{"X-Tenant":"acme"},"data":"`+strings.Repeat("x", 1000)+`"}`, "enqueue")
		s.OK("", "relay", "--until-empty", "--publish", "kafka://"+c.ListenAddrs()[0]+"?partitioner=crc32&plain_headers=a,X-Tenant&compression="+name)
		var records []*kgo.Record
		for len(records) == 0 && ctx.Err() == nil {
			records = k.PollFetches(ctx).Records()
		}
		if len(records) != 1 {
			t.Fatalf("%s: got %d records, want 1", name, len(records))
		}
		if r := records[0]; int(r.Attrs.CompressionType()) != code || r.Partition != 0xcbf43926%31 || r.Headers[len(r.Headers)-1].Key != "X-Tenant" {
			t.Errorf("%s: got codec %d, partition %d, headers %s, want that codec, the CRC32 partition and X-Tenant last", name, r.Attrs.CompressionType(), r.Partition, r.Headers)
		}
	}
}
