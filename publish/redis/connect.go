package redis

import (
	"errors"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

const (
	dialTimeout = 3 * time.Second
	// answerTimeout is how long the client waits for the server to answer.
	answerTimeout = 5 * time.Second
)

// New returns a publisher that uses the caller's client. Close the client after the publisher. The
// settings of [Connect] are recommended: turn retries off, set timeouts, and enable ContextTimeoutEnabled.
func New(client *redis.Client, cfg Config) (*Publisher, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	p := &Publisher{cfg: cfg, client: client, closed: make(chan struct{})}
	p.missing.Grace = cfg.MissingGrace
	p.idmp.Store(!cfg.NoDeduplicate && cfg.Replicas == 0)
	return p, nil
}

// Connect returns a publisher with its own connections to one server. It does not wait for the
// server: messages are [relay.Unavailable] whenever it cannot be reached. Options give the address
// and the credentials. Connect overrides retries and timeouts.
func Connect(options *redis.Options, cfg Config) (*Publisher, error) {
	if options == nil || options.Addr == "" {
		return nil, errors.New("redis publisher: the server's address is missing: give host:port")
	}
	p, err := New(nil, cfg)
	if err != nil {
		return nil, err
	}
	p.client = redis.NewClient(p.tuned(options))
	p.own = p.client
	return p, nil
}

// ConnectCluster is like [Connect] for a Redis Cluster. Each stream lives on one master,
// and Config.Replicas counts that master's replicas. A topic may pause while its slot moves.
func ConnectCluster(options *redis.ClusterOptions, cfg Config) (*Publisher, error) {
	if options == nil || len(options.Addrs) == 0 {
		return nil, errors.New("redis publisher: the cluster's addresses are missing: give host:port of at least one node")
	}
	p, err := New(nil, cfg)
	if err != nil {
		return nil, err
	}
	o := *options
	newClient := o.NewClient
	if newClient == nil {
		newClient = redis.NewClient
	}
	o.NewClient = func(node *redis.Options) *redis.Client { return newClient(p.tuned(node)) }
	p.cluster = redis.NewClusterClient(&o)
	p.own, p.where = p.cluster, "cluster "+strings.Join(o.Addrs, ",")
	return p, nil
}

// ConnectSentinel is like [Connect] for a master that Sentinel watches. It follows failovers.
func ConnectSentinel(options *redis.FailoverOptions, cfg Config) (*Publisher, error) {
	if options == nil || options.MasterName == "" || len(options.SentinelAddrs) == 0 {
		return nil, errors.New("redis publisher: give the master's name, and host:port of at least one sentinel")
	}
	p, err := New(nil, cfg)
	if err != nil {
		return nil, err
	}
	o, t := *options, p.tuned(&redis.Options{})
	o.MaxRetries, o.DialerRetries, o.ContextTimeoutEnabled = t.MaxRetries, t.DialerRetries, t.ContextTimeoutEnabled
	o.DialTimeout, o.ReadTimeout, o.WriteTimeout = t.DialTimeout, t.ReadTimeout, t.WriteTimeout
	o.Protocol, o.DisableIdentity = t.Protocol, t.DisableIdentity
	o.ReplicaOnly, o.RouteByLatency, o.RouteRandomly = false, false, false // only the master takes writes
	p.client = redis.NewFailoverClient(&o)
	p.own, p.where = p.client, "master "+o.MasterName+" of Sentinel "+strings.Join(o.SentinelAddrs, ",")
	return p, nil
}

// tuned returns a copy of options with the publisher's own retry and timeout settings.
func (p *Publisher) tuned(options *redis.Options) *redis.Options {
	o := *options
	o.MaxRetries = -1   // a retry could store a message twice
	o.DialerRetries = 1 // the relay retries with its own backoff
	o.ContextTimeoutEnabled = true
	o.DialTimeout = dialTimeout
	o.ReadTimeout = p.cfg.ReplicaTimeout + answerTimeout
	o.WriteTimeout = answerTimeout
	o.Protocol = 2
	o.DisableIdentity = true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	return &o
}
