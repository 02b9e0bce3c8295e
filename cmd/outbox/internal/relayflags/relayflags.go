// Package relayflags defines the flags of outbox relay and outbox receive. The settings of a shop file are the same flags.
package relayflags

import (
	"cmp"
	"errors"
	"flag"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/helpers/timestamp"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// Flags holds the values of the flags.
type Flags struct {
	Target  database.Target
	Relay   relay.Config
	Publish string
	Source  string
	HTTP    string
	Topics  string
	Tail    bool
	Wait    bool
	Timeout time.Duration
	Log     cli.LogFlags
	LogKeys bool

	From      string
	Receive   receive.Config
	Producers []string // DSNs with options

	Given            *flag.FlagSet
	ShopFile         string
	Connections      int
	Sleep, WakeEvery time.Duration
}

// Define defines the flags in fs.
func (c *Flags) Define(fs *flag.FlagSet) {
	c.Given = fs
	c.Target.Flags(fs)
	duration := func(p *time.Duration, name, usage string) {
		fs.Func(name, usage, func(s string) error {
			d, err := time.ParseDuration(s)
			if err != nil || d <= 0 {
				return errors.New("give a duration above 0, for example 500ms or 15s")
			}
			*p = d
			return nil
		})
	}
	// optional defines a duration flag that 0 turns off.
	optional := func(p *time.Duration, off time.Duration, name, advice, usage string) {
		fs.Func(name, usage, func(s string) error {
			d, err := time.ParseDuration(s)
			if err != nil || d < 0 {
				return errors.New("give a duration, for example " + advice)
			}
			*p = cmp.Or(d, off)
			return nil
		})
	}
	fs.StringVar(&c.Publish, "publish", "", "the `URL` to publish to: a broker, http(s):, a DSN, subscribers:, stdout:, file: or discard:; docs/deliver/publishers.md has the options; default: OUTBOX_PUBLISH")
	fs.StringVar(&c.Source, "source", cloudevents.DefaultSource, "the `URI` reference that every CloudEvent has as its source")
	fs.BoolVar(&c.Relay.UntilEmpty, "until-empty", false, "exit with 0 when nothing is ready or due; dead, held and future messages may remain")
	duration(&c.Timeout, "timeout", "with --until-empty, give up after this `duration`, stop within --grace, and exit with 1; default: none")
	fs.StringVar(&c.Relay.Owner, "owner", "", "the `name` of this relay, unique among running ones; default: host, process and a random suffix")
	fs.StringVar(&c.Relay.TakeOver, "take-over", "", "the `name` of what this relay replaces: a stopped consumer in Go, or a kind of broker such as kafka")
	fs.StringVar(&c.Relay.Tenant, "tenant", "", "the `field` that names a message's tenant, topic or header:NAME; other tenants then pass one with a backlog; default: none")
	cli.NumberFlag(fs, &c.Relay.Workers, "workers", "the `number` of busy lanes to serve at a time (default 4)")
	cli.NumberFlag(fs, &c.Relay.Batch, "batch", "the maximum `number` of messages per batch (default 500)")
	fs.Func("batch-bytes", "the maximum `bytes` of payload and headers per batch (default 16777216)", func(s string) error {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil || n < 1 {
			return errors.New("give a number of bytes above 0")
		}
		c.Relay.BatchBytes = n
		return nil
	})
	duration(&c.Relay.Lease, "lease", "the `duration`, 1s or more, after which other relays take over a dead relay's lanes (default 15s)")
	duration(&c.Relay.Turn, "turn", "the `duration` for which a relay keeps a busy lane at a time (default 2s)")
	duration(&c.Relay.PollMin, "poll-min", "the `duration` of the first wait after a poll that found nothing (default 25ms)")
	duration(&c.Relay.PollMax, "poll-max", "the `duration` of the longest wait between polls (default 1s)")
	fs.BoolVar(&c.Relay.Listen, "listen", false, "also wake up on the engine's notifications, if it has any, such as LISTEN/NOTIFY")
	fs.BoolVar(&c.Tail, "tail", false, "also wake up on new messages in PostgreSQL's write-ahead log; see docs/deliver/tail.md")
	duration(&c.Relay.PublishTimeout, "publish-timeout", "the longest `duration` of one call of the publisher (default 10s)")
	cli.NumberFlag(fs, &c.Relay.PublishConcurrency, "publish-concurrency", "the maximum `number` of concurrent publish calls per worker (default 32)")
	cli.NumberFlag(fs, &c.Relay.PublishSize, "publish-size", "the maximum `number` of messages per publish call (default 500, webhooks 1)")
	cli.NumberFlag(fs, &c.Relay.MaxAttempts, "max-attempts", "the `number` of failed attempts after which a message becomes a dead letter (default 20; webhooks 160, about three days)")
	duration(&c.Relay.RetryMin, "retry-min", "the longest `duration` of the first backoff; it doubles with each retry, and jitter picks a random delay below it (default 1s)")
	duration(&c.Relay.RetryMax, "retry-max", "the `duration` at which the exponential backoff stops doubling (default 5m, webhooks 1h)")
	duration(&c.Relay.BreakerMin, "breaker-min", "the `duration` of the circuit breaker's first delay when the broker is unavailable (default 500ms)")
	duration(&c.Relay.BreakerMax, "breaker-max", "the `duration` of the circuit breaker's longest delay; a webhook's Retry-After may be longer (default 30s)")
	fs.Func("on-dead", "the `policy` for the newer messages of a dead letter's key: hold makes them wait, pass lets them go (default hold)", func(s string) error {
		switch s {
		case "hold":
			c.Relay.OnDead = relay.HoldKey
		case "pass":
			c.Relay.OnDead = relay.PassKey
		default:
			return errors.New("use hold or pass")
		}
		return nil
	})
	optional(&c.Relay.Retention, relay.NoRetention, "retention", "72h, or 0 to keep nothing",
		"the `duration` to keep published messages, for find and replay; 0 deletes them at once; the outbox stores it for other relays; default: the stored one, or 24h")
	optional(&c.Relay.InboxRetention, 0, "inbox-retention", "720h, or 0 to keep all entries",
		"the deduplication window: purge all consumers' inbox entries after this `duration`, 168h or more; purging begins an hour after the start; the outbox stores it for consumers; default: this relay purges none")
	optional(&c.Relay.Heartbeat, relay.NoHeartbeat, "heartbeat", "30s, or 0 for none",
		"the `duration` between the heartbeats that show this relay in status; 0 sends none (default 10s)")
	duration(&c.Relay.PurgeEvery, "purge-every", "the `duration`, 1s or more, between purges of done messages whose retention has ended (default 1m)")
	duration(&c.Relay.Grace, "grace", "the `duration` that a graceful shutdown waits for publishes under way (default 10s)")
	optional(&c.Sleep, 0, "sleep", "1m, or 0 to keep polling",
		"let the database sleep after this `duration` without work: no statement and no connection until a wake-up; default: never")
	optional(&c.WakeEvery, 0, "wake-every", "1h, or 0 for no schedule", "with --sleep, also wake at each multiple of this `duration` on the clock; default: never")
	fs.StringVar(&c.ShopFile, "config", "", "the shop `file` whose outboxes to serve; default: OUTBOX_CONFIG, if no DSN is given")
	cli.NumberFlag(fs, &c.Connections, "connections", "the maximum `number` of connections per database, those of --listen and --tail included (default 20 or more; with --config or --sleep 10)")
	fs.BoolVar(&c.Wait, "wait-for-database", false, waitUsage)
	fs.StringVar(&c.HTTP, "http", "", httpUsage)
	fs.StringVar(&c.Topics, "metric-topics", "", "the comma-separated `topics` that get their own metric label; default: none")
	fs.BoolVar(&c.LogKeys, "log-keys", false, "log the keys of messages that failed, not only their hashes; they may be personal data")
	c.Log.Flags(fs)
}

const (
	httpUsage = "the `address` on which to serve Prometheus's /metrics, /healthz and /readyz, for example 127.0.0.1:9464; default: none"
	waitUsage = "wait if the database is slow or unreachable at the start, instead of exiting with 1; a refused login or a missing table still exits at once"
)

// DefineReceive defines the flags of outbox receive in fs.
func (c *Flags) DefineReceive(fs *flag.FlagSet) {
	c.Target.Flags(fs)
	c.defineReceiver(fs)
	cli.ListFlag(fs, "producer", "the `DSN` of a producer's outbox, with #topics=, to mend a loss from; may be repeated; default: OUTBOX_PRODUCER", func(url string) error {
		if url == "" {
			return errors.New("it is empty: give a database")
		}
		c.Producers = append(c.Producers, url)
		return nil
	})
	fs.StringVar(&c.Relay.Owner, "owner", "", "the `name` of this receiver, unique among running ones; default: host, process and a random suffix")
	cli.NumberFlag(fs, &c.Connections, "connections", "the maximum `number` of connections to the database (default 20)")
	fs.BoolVar(&c.Wait, "wait-for-database", false, waitUsage)
	fs.StringVar(&c.HTTP, "http", "", httpUsage)
	c.Log.Flags(fs)
}

// launched is the meaning of now. It is fixed, so that reloading a shop file does not change an entry.
var launched = time.Now()

func (c *Flags) defineReceiver(fs *flag.FlagSet) {
	r := &c.Receive
	fs.StringVar(&c.From, "from", "", "the source's `URL`: a broker, a producer's DSN with #topics=, or http(s): to listen for webhooks; default: OUTBOX_FROM")
	fs.StringVar(&r.Name, "name", "", "the consumer's `name`, the same for all its instances; default: the prefix")
	fs.Func("start", "where a new consumer begins, on Kafka, NATS, Redis and a producer's outbox: oldest, now or a `time` such as 2026-01-31T15:04:05Z (default oldest)", func(s string) (err error) {
		s = strings.TrimSpace(s)
		switch strings.ToLower(s) {
		case "oldest":
			r.Start = time.Time{}
		case "now":
			r.Start = launched
		default:
			r.Start, err = timestamp.Parse(s)
			if err != nil {
				return errors.New("give oldest, now or a time with its zone, such as 2026-01-31T15:04:05Z")
			}
		}
		return nil
	})
	cli.NumberFlag(fs, &r.MaxBacklog, "max-backlog", "the `number` of waiting messages at which it stops taking more, as backpressure (default 100000)")
	cli.NumberFlag(fs, &r.MaxPayload, "max-payload", "the largest payload in `bytes`; a larger message becomes a dead letter (default 4194304)")
	fs.BoolVar(&r.Plain, "plain", false, "also accept messages that are not CloudEvents; each header flag implies it")
	fs.StringVar(&r.IDHeader, "id-header", "", "the `header` with a plain message's id, unique in its topic; default: the broker's id or position")
	fs.BoolVar(&r.NewIDs, "new-ids", false, "give a new id to a plain message that has none, so that a redelivery repeats its effect; implies --plain")
	fs.StringVar(&r.KeyHeader, "key-header", "", "the `header` with the key of another producer's message; default: the broker's key, or else the event's")
	fs.StringVar(&r.BodyField, "body-field", "", "the `field` with the body of a plain Redis entry; default: data, or else all fields as JSON")
	fs.StringVar(&r.TypeHeader, "type-header", "", "the `header` with a plain message's type; default: the type is the topic")
}

// Consumer returns the name of the receiver's consumer. It returns "" if the name would be the default prefix,
// which unrelated services share.
func (c *Flags) Consumer() string {
	if strings.EqualFold(c.Target.Prefix, outbox.DefaultPrefix) {
		return c.Receive.Name
	}
	return cmp.Or(c.Receive.Name, c.Target.Prefix)
}

// OfProcess lists the relay's flags that apply to the whole process.
var OfProcess = []string{"config", "connections", "http", "log-format", "log-keys", "log-level", "metric-topics", "owner", "timeout", "until-empty", "wait-for-database"}

// ForFile returns the flags that parse the values of a shop file.
func (c *Flags) ForFile() *flag.FlagSet {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	c.Define(fs)
	c.defineReceiver(fs)
	return fs
}
