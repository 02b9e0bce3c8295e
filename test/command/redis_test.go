package command

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/harness/child"
	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/publish/redis"
)

// redisServer starts redis-server, or skips the test.
func redisServer(t *testing.T, config string, args ...string) string {
	t.Helper()
	binary := need.Program(t, "redis-server")
	port := strconv.Itoa(freeport.For(t))
	cmd := exec.CommandContext(t.Context(), binary, cmdtest.File(t, config), "--bind", "127.0.0.1", "--port", port, "--dir", t.TempDir(), "--requirepass", "hunter2", "--save", "", "--appendonly", "yes")
	cmd.Args = append(cmd.Args, args...)
	server, err := child.Start("Redis", cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	return net.JoinHostPort("127.0.0.1", port)
}

func TestRelayToRedis(t *testing.T) {
	t.Parallel()
	addr := redisServer(t, "")
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 3, "a", "b")
	s.Env["OUTBOX_REDIS_PASSWORD"] = "hunter2"
	s.OK("", "relay", "--publish", "redis://"+addr+"/3?prefix=shop:&maxlen=1000\r\n", "--until-empty", "--source", "/shop")
	s.Env["OUTBOX_REDIS_PASSWORD"] = "wrong"
	s.EnqueueKeys("orders", 1, "a")
	s.OK("", "relay", "--publish", "redis://"+addr+"?stream=all&password_file="+cmdtest.PasswordFile(t), "--until-empty")
	s.EnqueueKeys("nowhere", 1, "lost")
	r := s.Run(nil, "relay", "--publish", "redis://:hunter2@"+addr+"?create=false&missing_grace=1ms", "--until-empty")
	if r.Code != 0 || s.Status("dead") != 1 || !strings.Contains(r.Err, "MKSTREAM") || strings.Contains(r.Err, "hunter2") {
		t.Errorf("got %d dead messages, want 1, exit code 0, and the remedy but no password in the log: %v", s.Status("dead"), r)
	}
	c := goredis.NewClient(&goredis.Options{Addr: addr, Password: "hunter2", DB: 3})
	defer c.Close()
	entries, err := c.XRange(t.Context(), "shop:orders", "-", "+").Result()
	if err != nil || len(entries) != 6 {
		t.Fatalf("reading the stream (error %v) returned %v, want 6 entries", err, entries)
	}
	if m, err := redis.Decode(entries[0].Values); err != nil || m.Topic != "orders" || entries[0].Values["source"] != "/shop" {
		t.Errorf("Decode (error %v) = %+v, want topic orders and source /shop", err, m)
	}
	s.EnqueueKeys("orders", 1, "b")
	r = s.RunUntilSaid("WRONGPASS", "relay", "--publish", "redis://:sesame@"+addr+"?replicas=1&replica_timeout=100ms")
	if !strings.Contains(r.Err, "WRONGPASS") || strings.Contains(r.Err, "sesame") {
		t.Errorf("want WRONGPASS but no password in the log, got %v", r)
	}
}

func TestRelayWaitsForAppendOnly(t *testing.T) {
	t.Parallel()
	url := "redis://:hunter2@" + redisServer(t, "", "--appendonly", "no")
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a")
	if r := s.RunUntilSaid("volatile=true", "relay", "--publish", url); !strings.Contains(r.Err, "CONFIG SET appendonly yes") {
		t.Errorf("want both remedies in the log, got %v", r)
	}
	if waiting := s.Status("ready") + s.Status("retry"); waiting != 1 {
		t.Errorf("%d messages wait, want 1", waiting)
	}
	s.OK("", "relay", "--publish", url+"?volatile=true", "--until-empty")
}

func TestRelayNamesAGroupThatHoldsBack(t *testing.T) {
	t.Parallel()
	addr := redisServer(t, "")
	c := goredis.NewClient(&goredis.Options{Addr: addr, Password: "hunter2"})
	defer c.Close()
	await.NoError(t, "a group", func(ctx context.Context) error { return c.XGroupCreateMkStream(ctx, "orders", "billing", "0").Err() })
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 30, "a", "b", "c", "d", "e")
	r := s.Run(nil, "relay", "--publish", "redis://:hunter2@"+addr+"?maxlen=10", "--until-empty")
	if n, err := c.XLen(t.Context(), "orders").Result(); n != 150 || !strings.Contains(r.Err, "billing") {
		t.Errorf("got %d entries (%v), want 150, and the group in the log: %v", n, err, r)
	}
}

func TestRelayToRedisClusterAndSentinel(t *testing.T) {
	level.Long(t, "starts a cluster")
	node, master := redisServer(t, "cluster-enabled yes\ncluster-announce-ip 127.0.0.1\ncluster-port "+strconv.Itoa(freeport.For(t))), redisServer(t, "")
	sentinel := redisServer(t, fmt.Sprintf("sentinel monitor shop %s 1\nsentinel auth-pass shop hunter2", strings.Replace(master, ":", " ", 1)), "--sentinel")
	s := cmdtest.Migrated(t)
	s.Env["OUTBOX_REDIS_PASSWORD"] = "hunter2"
	for addr, url := range map[string]string{
		node:   node + "?cluster=true",
		master: sentinel + "?sentinel=shop&sentinel_password_file=" + cmdtest.PasswordFile(t),
	} {
		c := goredis.NewClient(&goredis.Options{Addr: addr, Password: "hunter2", MaxRetries: 100})
		t.Cleanup(func() { _ = c.Close() })
		if addr == node {
			if err := c.ClusterAddSlotsRange(t.Context(), 0, 16383).Err(); err != nil {
				t.Fatal(err)
			}
		}
		s.EnqueueKeys("orders", 1, "a")
		s.OK("", "relay", "--publish", "redis://127.0.0.1:1,"+url, "--until-empty")
		if n, err := c.XLen(t.Context(), "orders").Result(); n != 1 {
			t.Errorf("%s: %d entries (%v), want 1", url, n, err)
		}
	}
}
