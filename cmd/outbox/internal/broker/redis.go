package broker

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"

	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var redisKind = kind{
	system: "redis", schemes: []string{"redis", "rediss"}, publisher: openRedis, source: redisSource, destination: prefixOr("stream"),
	publisherForm: form{"redis://host:6379/0", `one CloudEvent per entry to a Redis stream, also rediss://;
accepted when the server has answered`},
	sourceForm: form{"redis://host:6379/0?streams=orders,refunds", "Redis streams, also rediss://; option: group"},
}

var redisNames = optionNames{
	connection: "ca cert cluster key password_file sentinel sentinel_password_file sentinel_user",
	publisher:  "create deduplicate maxlen missing_grace plain_headers prefix replica_timeout replicas stream volatile",
	source:     "group streams",
}

// openRedis returns a Redis publisher. docs/deliver/brokers/redis.md lists the options.
func openRedis(b *brokerURL, source string) (relay.Publisher, error) {
	path := b.parsePath(b.known(redisNames)...)
	cfg := redis.Config{
		Source: source, PlainHeaders: b.list("plain_headers"), Stream: b.destination("stream"), Replicas: b.number("replicas"),
		MissingGrace: b.duration("missing_grace"), ReplicaTimeout: b.duration("replica_timeout"),
		NoCreate: !b.boolean("create", true), NoDeduplicate: !b.boolean("deduplicate", true), MaxLen: int64(b.number("maxlen")),
		Volatile: b.boolean("volatile", false), Logger: b.log,
	}
	options := redisServers(b, path)
	switch {
	case b.err != nil:
		return nil, b.err
	case options.MasterName != "":
		return redis.ConnectSentinel(options.Failover(), cfg)
	case b.boolean("cluster", false):
		return redis.ConnectCluster(options.Cluster(), cfg)
	default:
		return redis.Connect(options.Simple(), cfg)
	}
}

func redisSource(b *brokerURL, s *Source) (receive.Source, error) {
	options := redisServers(b, b.parsePath(b.known(redisNames)...))
	s.servers = fmt.Sprint(options.Addrs, options.MasterName, options.DB)
	s.group, s.reads = b.options["group"], b.required("streams", "orders,refunds")
	switch cfg := (redis.SourceConfig{Streams: s.reads, Group: s.group, Logger: s.log}); {
	case b.err != nil:
		return nil, b.err
	case options.MasterName != "":
		return redis.NewSentinelSource(options.Failover(), cfg)
	case b.boolean("cluster", false):
		return redis.NewClusterSource(options.Cluster(), cfg)
	default:
		return redis.NewSource(options.Simple(), cfg)
	}
}

// redisServers returns the client's options, and checks that they describe sentinels, a cluster or one server.
func redisServers(b *brokerURL, database string) *goredis.UniversalOptions {
	options, cluster := redisClient(b, database), b.boolean("cluster", false)
	silence()
	switch sentinel := options.MasterName != ""; {
	case cluster && sentinel:
		b.failf("options cluster and sentinel exclude each other: give one")
	case sentinel:
	case options.SentinelUsername != "" || options.SentinelPassword != "":
		b.failf("a login for sentinels needs the master's name: add sentinel=NAME")
	case cluster && options.DB != 0:
		b.failf("a cluster has only database 0: leave the number out")
	case !cluster && len(options.Addrs) > 1:
		b.failf("several servers are given: name one, or add cluster=true or sentinel=NAME")
	}
	return options
}

// redisClient returns the client's options for servers, database, TLS and login.
func redisClient(b *brokerURL, database string) *goredis.UniversalOptions {
	options := &goredis.UniversalOptions{MasterName: b.options["sentinel"], SentinelUsername: b.options["sentinel_user"]}
	port := "6379"
	if options.MasterName != "" {
		port = "26379"
	}
	for server := range strings.SplitSeq(b.servers, ",") {
		if server == "" {
			b.malformed()
		}
		options.Addrs = append(options.Addrs, withPort(server, port))
	}
	var err error
	options.DB, err = strconv.Atoi(cmp.Or(database, "0"))
	if err != nil || options.DB < 0 {
		b.failf("the path is not a database number")
	}
	options.SentinelPassword = b.secret("sentinel_password_file", "").first
	options.TLSConfig = b.tlsUnless("redis")
	if b.scheme == "rediss" && options.TLSConfig == nil {
		options.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	access := b.access("OUTBOX_REDIS")
	if access.hasPassword {
		options.CredentialsProviderContext = func(context.Context) (string, string, error) {
			password, err := access.read()
			return access.user, password, err
		}
	}
	return options
}

// silence turns off the log of go-redis, which repeats what the relay logs. That logger is
// global and running clients read it, so it is set once, before the first client.
var silence = sync.OnceFunc(func() { goredis.SetLogger(silent{}) })

// silent is a go-redis logger that discards everything.
type silent struct{}

func (silent) Printf(context.Context, string, ...any) {}

// withPort adds the port to a server address that has no port.
func withPort(server, port string) string {
	if _, given, err := net.SplitHostPort(server); err == nil && given != "" {
		return server
	}
	return net.JoinHostPort(strings.Trim(strings.TrimSuffix(server, ":"), "[]"), port)
}
