package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/freeport"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/relay"
)

// redisServer starts redis-server, or skips the test.
func redisServer(t *testing.T, config string, args ...string) string {
	t.Helper()
	binary, err := exec.LookPath("redis-server")
	if err != nil {
		if slices.Contains(strings.Split(os.Getenv("OUTBOX_REQUIRE"), ","), "redis-server") {
			t.Fatal("OUTBOX_REQUIRE asks for redis-server, which is not installed")
		}
		t.Skip("not run against Redis: redis-server is not installed")
	}
	silence()
	port := strconv.Itoa(freeport.For(t))
	cmd := exec.CommandContext(t.Context(), binary, savedFile(t, config), "--bind", "127.0.0.1", "--port", port, "--dir", t.TempDir(), "--requirepass", "hunter2", "--save", "")
	cmd.Args = append(cmd.Args, args...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return net.JoinHostPort("127.0.0.1", port)
}

func TestRelayToRedis(t *testing.T) {
	t.Parallel()
	addr := redisServer(t, "")
	s := migrated(t)
	s.enqueueKeys("orders", 3, "a", "b")
	s.env["OUTBOX_REDIS_PASSWORD"] = "hunter2"
	s.ok("", "relay", "--publish", "redis://"+addr+"/3?prefix=shop:&maxlen=1000\r\n", "--until-empty", "--source", "/shop")
	s.env["OUTBOX_REDIS_PASSWORD"] = "wrong"
	s.enqueueKeys("orders", 1, "a")
	s.ok("", "relay", "--publish", "redis://"+addr+"?stream=all&password_file="+passwordFile(t), "--until-empty")
	s.enqueueKeys("nowhere", 1, "lost")
	r := s.run(nil, "relay", "--publish", "redis://:hunter2@"+addr+"?create=false&missing_grace=1ms", "--until-empty")
	if r.code != exitOK || s.status("dead") != 1 || !strings.Contains(r.err, "MKSTREAM") || strings.Contains(r.err, "hunter2") {
		t.Errorf("%d dead: %v", s.status("dead"), r)
	}
	c := goredis.NewClient(&goredis.Options{Addr: addr, Password: "hunter2", DB: 3})
	defer c.Close()
	entries, err := c.XRange(t.Context(), "shop:orders", "-", "+").Result()
	if err != nil || len(entries) != 6 {
		t.Fatalf("%v: got %v", err, entries)
	}
	if m, err := redis.Decode(entries[0].Values); err != nil || m.Topic != "orders" || entries[0].Values["source"] != "/shop" {
		t.Errorf("%v: got %+v", err, m)
	}
	s.enqueueKeys("orders", 1, "b")
	r = s.runUntilSaid("WRONGPASS", "relay", "--publish", "redis://:sesame@"+addr+"?replicas=1&replica_timeout=100ms")
	if !strings.Contains(r.err, "WRONGPASS") || strings.Contains(r.err, "sesame") {
		t.Errorf("%v", r)
	}
}

// TestRedisOpenedWhileInUse opens publishers while another client writes to the shared log. Run
// it with -race.
func TestRedisOpenedWhileInUse(t *testing.T) {
	p := &process{getenv: func(string) string { return "" }}
	open := func() relay.Publisher {
		t.Helper()
		publisher, err := openPublisher(p, "redis://127.0.0.1:1", "/", &relay.Config{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = publisher.(*redis.Publisher).Close() })
		return publisher
	}
	first := open()
	answered := make(chan []error, 1)
	go func() {
		answered <- first.Publish(t.Context(), []relay.Message{{Message: outbox.Message{Topic: "orders"}}})
	}()
	for {
		open()
		select {
		case errs := <-answered:
			if errs[0] == nil {
				t.Error("published where no server is")
			}
			return
		case <-time.After(time.Millisecond):
		}
	}
}

func TestRelayToRedisClusterAndSentinel(t *testing.T) {
	long.Skip(t)
	node, master := redisServer(t, "cluster-enabled yes\ncluster-announce-ip 127.0.0.1\ncluster-port "+strconv.Itoa(freeport.For(t))), redisServer(t, "")
	sentinel := redisServer(t, fmt.Sprintf("sentinel monitor shop %s 1\nsentinel auth-pass shop hunter2", strings.Replace(master, ":", " ", 1)), "--sentinel")
	s := migrated(t)
	s.env["OUTBOX_REDIS_PASSWORD"] = "hunter2"
	for addr, url := range map[string]string{
		node:   node + "?cluster=true",
		master: sentinel + "?sentinel=shop&sentinel_password_file=" + passwordFile(t),
	} {
		c := goredis.NewClient(&goredis.Options{Addr: addr, Password: "hunter2", MaxRetries: 100})
		t.Cleanup(func() { _ = c.Close() })
		if addr == node {
			if err := c.ClusterAddSlotsRange(t.Context(), 0, 16383).Err(); err != nil {
				t.Fatal(err)
			}
		}
		s.enqueueKeys("orders", 1, "a")
		s.ok("", "relay", "--publish", "redis://127.0.0.1:1,"+url, "--until-empty")
		if n, err := c.XLen(t.Context(), "orders").Result(); n != 1 {
			t.Errorf("%s: %d entries (%v), want 1", url, n, err)
		}
	}
}
