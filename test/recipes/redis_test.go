package recipes

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
)

func redisTrials(p *page) trials {
	conf, acl, entry := p.Block(`^maxmemory`), p.Block(`^ACL SETUSER billing`), p.Take(`^XADD `)
	relay := p.command(`relay`).with("OUTBOX_REDIS_USER=relay", "OUTBOX_REDIS_PASSWORD=secret")
	receive := p.command(`receive`).with("OUTBOX_REDIS_USER=billing", "OUTBOX_REDIS_PASSWORD=secret")
	publish, consume := p.functions("publishToRedis", "consumeFromRedis")
	url := p.Says(`"REDIS_URL"\)\) // (\S+)`)

	start := func(s *site) redisServer {
		s.Replace(`(maxlen=|MaxLen: +)[\d_]+`, "${1}100")
		r := startRedis(s, conf)
		s.Replace(`[A-Z]+_PASSWORD`, "secret")
		for _, line := range acl {
			r.cli(line)
		}
		return r
	}
	const backlog = 400 // Redis trims up to a hundred entries late
	return trials{
		"command": func(_ *testing.T, s *site) {
			s.survive(flow{broker: start(s), relay: relay, consumer: receive, backlog: backlog})
		},
		"Go": func(_ *testing.T, s *site) {
			r := start(s)
			as := func(user string) string {
				return "REDIS_URL=" + strings.Replace(s.local(url), "://", "://"+user+":secret@", 1)
			}
			s.survive(flow{broker: r, relay: publish.with(as("relay")), consumer: consume.with(as("billing")), backlog: backlog})
		},
		"full": func(_ *testing.T, s *site) {
			s.Replace(`maxmemory \w+`, "maxmemory 8mb")
			s.survive(flow{broker: start(s), relay: relay, consumer: receive, backlog: 1200, padding: 8000, refused: true})
		},
		"other producer": func(t *testing.T, s *site) {
			s.Replace(`shop:orders`, strings.Fields(entry)[1])
			r := start(s)
			r.cli(entry)
			s.enqueued = []order{{cents: 500}}
			must(t, r.Kill(t.Context()))
			must(t, r.Start(t.Context()))
			consumer := s.consume(receive)
			s.awaitOrders(receive, consumer)
			s.stop(consumer)
			s.check(receive)
		},
	}
}

// redisSuccess matches a status or a string, as redis-cli prints them.
var redisSuccess = regexp.MustCompile(`^(OK|PONG|")`)

type redisServer struct {
	*proctest.Process
	site *site
	port string
}

// startRedis starts redis-server with the lines as its redis.conf.
func startRedis(s *site, conf []string) redisServer {
	port := freeport.For(s.t)
	s.Serve(`localhost:6379`, freeport.Address(port))
	file := cmdtest.WriteFile(s.t, filepath.Join(s.dir, "redis.conf"), s.local(strings.Join(conf, "\n")+"\n"))
	r := redisServer{site: s, port: strconv.Itoa(port)}
	r.Process = &proctest.Process{
		Args:  []string{need.Program(s.t, "redis-server"), file, "--bind", "127.0.0.1", "--port", r.port, "--dir", s.dir},
		Ready: func(context.Context) error { return r.try("PING") },
	}
	r.Launch(s.t)
	return r
}

// cli types a line into redis-cli.
func (r redisServer) cli(line string) {
	r.site.t.Helper()
	must(r.site.t, r.try(line))
}

func (r redisServer) try(line string) error {
	cli := r.site.command("redis-cli", "--no-raw", "-h", "127.0.0.1", "-p", r.port)
	cli.Stdin = strings.NewReader(r.site.local(line) + "\n")
	answer, err := cli.CombinedOutput()
	if err != nil || !redisSuccess.Match(answer) {
		return errors.Join(err, fmt.Errorf("%s: %s", line, answer))
	}
	return nil
}
