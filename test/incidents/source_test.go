package incidents

import (
	"context"
	"strconv"

	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A source is the way from a relay to its consumers.
type source int

const (
	fromSubscription source = iota
	fromRedis               // each topic has a stream of its name
	fromQueue               // billing and the warehouse each have one
)

// publisher returns the publisher for the sender's relay.
func (o *sender) publisher(p *program) relay.Publisher {
	if o.source == fromSubscription {
		return subscription.NewPublisher()
	}
	if o.source == fromQueue {
		return o.s.exchange
	}
	publisher, err := redis.Connect(&goredis.Options{Addr: o.s.startRedis()}, redis.Config{})
	must(o.s.t, err)
	p.closers = append(p.closers, publisher)
	return publisher
}

// openSource returns the source for an instance.
func (c *service) openSource(p *program) receive.Source {
	t := c.s.t
	if c.source == fromRedis {
		source, err := redis.NewSource(&goredis.Options{Addr: c.s.startRedis()}, redis.SourceConfig{Streams: c.topics})
		must(t, err)
		return source
	}
	if c.source == fromQueue {
		return c.s.exchange
	}
	box, err := outbox.New(p.open(c.from.db, c.name), postgres.New(), outbox.Config{Logger: p.logger()})
	must(t, err)
	source, err := subscription.NewSource(box, subscription.SourceConfig{Topics: c.topics})
	must(t, err)
	return source
}

// startRedis starts the site's Redis at the first call, and returns its address. It takes the place of
// localhost:6379 in the page's commands, and redis-cli connects to it.
func (s *site) startRedis() string {
	if s.redis != "" {
		return s.redis
	}
	port := freeport.For(s.t)
	s.redis = freeport.Address(port)
	s.Serve(`localhost:6379`, s.redis)
	s.Replace(`\bredis-cli `, "redis-cli -e -h 127.0.0.1 -p "+strconv.Itoa(port)+" ")
	client := goredis.NewClient(&goredis.Options{Addr: s.redis})
	defer client.Close()
	server := &proctest.Process{
		Args: []string{
			need.Program(s.t, "redis-server"), "--bind", "127.0.0.1", "--port", strconv.Itoa(port), "--dir", s.dir,
			"--appendonly", "yes", "--appendfsync", "always", "--maxmemory-policy", "noeviction",
		},
		Ready: func(ctx context.Context) error { return client.Ping(ctx).Err() },
	}
	server.Launch(s.t)
	s.t.Cleanup(s.stopPrograms) // before the server ends
	return s.redis
}
