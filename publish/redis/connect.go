package redis

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

const (
	dialTimeout = 3 * time.Second
	// answerTimeout is how long the client waits for the server to answer.
	answerTimeout = 5 * time.Second
	// connectionLife ends a connection to a server that refuses everything, since its name may now lead to another.
	// The client itself does so only for a replica.
	connectionLife = 30 * time.Second
)

// New returns a publisher that uses the caller's client. Close the client after the publisher. The
// settings of [Connect] are recommended: turn retries off, set timeouts, and enable ContextTimeoutEnabled.
func New(client *redis.Client, cfg Config) (*Publisher, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	return newPublisher(client, cfg), nil
}

// newPublisher returns a publisher for a client of one server or of a cluster.
func newPublisher(client redis.UniversalClient, cfg Config) *Publisher {
	p := &Publisher{cfg: cfg, closed: make(chan struct{})}
	p.client, _ = client.(*redis.Client)
	p.cluster, _ = client.(*redis.ClusterClient)
	p.trimmer = newTrimmer(cfg, client, p.closed)
	p.missing.Grace = cfg.MissingGrace
	p.idmp.Store(!cfg.NoDeduplicate && cfg.Replicas == 0)
	return p
}

// Connect returns a publisher with its own connections to one server. It does not wait for the
// server: messages are [relay.Unavailable] whenever it cannot be reached. Options give the address
// and the credentials. Connect overrides retries and timeouts.
//
// The publisher follows a host name that moves to another server: it reconnects after a
// READONLY error and, by default, every 30 seconds.
func Connect(options *redis.Options, cfg Config) (*Publisher, error) {
	if err := checkServer(options); err != nil {
		return nil, fmt.Errorf("redis publisher: %w", err)
	}
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	p := newPublisher(redis.NewClient(tuned(*options, cfg.ReplicaTimeout)), cfg)
	p.own = p.client
	return p, nil
}

// ConnectCluster is like [Connect] for a Redis Cluster. Each stream lives on one master,
// and Config.Replicas counts that master's replicas. A topic may wait while its slot moves.
func ConnectCluster(options *redis.ClusterOptions, cfg Config) (*Publisher, error) {
	if err := checkCluster(options); err != nil {
		return nil, fmt.Errorf("redis publisher: %w", err)
	}
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	p := newPublisher(clusterClient(*options, cfg.ReplicaTimeout), cfg)
	p.own, p.where = p.cluster, clusterName(options)
	return p, nil
}

// ConnectSentinel is like [Connect] for a master that Sentinel watches. It follows failovers.
func ConnectSentinel(options *redis.FailoverOptions, cfg Config) (*Publisher, error) {
	if err := checkSentinel(options); err != nil {
		return nil, fmt.Errorf("redis publisher: %w", err)
	}
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	p := newPublisher(sentinelClient(*options, cfg.ReplicaTimeout), cfg)
	p.own, p.where = p.client, sentinelName(options)
	return p, nil
}

func checkServer(o *redis.Options) error {
	if o == nil || o.Addr == "" {
		return errors.New("the server's address is missing: give host:port")
	}
	return nil
}

func checkCluster(o *redis.ClusterOptions) error {
	if o == nil || len(o.Addrs) == 0 {
		return errors.New("the cluster's addresses are missing: give host:port of at least one node")
	}
	return nil
}

func checkSentinel(o *redis.FailoverOptions) error {
	if o == nil || o.MasterName == "" || len(o.SentinelAddrs) == 0 {
		return errors.New("give the master's name, and host:port of at least one sentinel")
	}
	return nil
}

func clusterName(o *redis.ClusterOptions) string { return "cluster " + strings.Join(o.Addrs, ",") }

func sentinelName(o *redis.FailoverOptions) string {
	return "master " + o.MasterName + " of Sentinel " + strings.Join(o.SentinelAddrs, ",")
}

// clusterClient returns a client with the settings of [tuned] for each node.
func clusterClient(o redis.ClusterOptions, blocks time.Duration) *redis.ClusterClient {
	newClient := o.NewClient
	if newClient == nil {
		newClient = redis.NewClient
	}
	o.NewClient = func(node *redis.Options) *redis.Client { return newClient(tuned(*node, blocks)) }
	// A replica may lag.
	o.ReadOnly = false
	o.RouteByLatency = false
	o.RouteRandomly = false
	return redis.NewClusterClient(&o)
}

// sentinelClient returns a client of the master, with the settings of [tuned].
func sentinelClient(o redis.FailoverOptions, blocks time.Duration) *redis.Client {
	t := tuned(redis.Options{}, blocks)
	o.MaxRetries = t.MaxRetries
	o.DialerRetries = t.DialerRetries
	o.ContextTimeoutEnabled = t.ContextTimeoutEnabled
	o.DialTimeout = t.DialTimeout
	o.ReadTimeout = t.ReadTimeout
	o.WriteTimeout = t.WriteTimeout
	o.Protocol, o.DisableIdentity = t.Protocol, t.DisableIdentity
	// Only the master takes writes.
	o.ReplicaOnly = false
	o.RouteByLatency = false
	o.RouteRandomly = false
	return redis.NewFailoverClient(&o)
}

// tuned returns o with this package's retry and timeout settings. blocks is the longest that a command blocks.
func tuned(o redis.Options, blocks time.Duration) *redis.Options {
	o.MaxRetries = -1   // a retry could store a message twice
	o.DialerRetries = 1 // the relay and the receiver retry with their own backoff
	o.ContextTimeoutEnabled = true
	o.DialTimeout = dialTimeout
	o.ReadTimeout = blocks + answerTimeout
	o.WriteTimeout = answerTimeout
	o.ConnMaxLifetime = cmp.Or(o.ConnMaxLifetime, connectionLife)
	o.Protocol = 2
	o.DisableIdentity = true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	return &o
}
