// Package serve has the commands that keep running: relay and receive, with their metrics and probes, and ui.
package serve

import (
	"context"
	"flag"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
)

// Relay is the command outbox relay.
var Relay = cli.Command{
	Name: "relay", Summary: "publish messages to a broker or webhook, with retries",
	Keywords: "run start serve worker publish publisher deliver webhook retry retries backoff breaker circuit circuit-breaker metrics traces tracing retention",
	Help: `
Publishes the outbox's messages, in order per key, until you stop it. It retries a
failed message with exponential backoff, and makes it a dead letter after
--max-attempts.

Messages are divided into lanes by their key. Any number of relays may run on any
number of machines; they share the lanes, and one that dies loses its lanes when its
lease ends.

--publish takes these URLs:

` + broker.Forms() + `
At startup it probes the broker and logs the result.

With --until-empty it purges and exits with 0 when nothing is ready or due, even if
dead, held or future messages remain. It waits out an unavailable broker, a lost
database connection or a revoked privilege; give --timeout to limit the wait.

If the database does not answer at startup, it exits with 1. With --wait-for-database
it keeps trying and logs the error once a minute; only /healthz passes meanwhile. It
also waits after a wrong host or port, a pooler's refusal, no match for
target_session_attrs, or a wrong database on SQL Server or Oracle. A wrong login or
certificate, missing tables or grants, or a read-only server still end it at once.

SIGINT or SIGTERM stops it gracefully: it claims nothing new, finishes and records the
work in flight, and exits with 0. A second signal stops it at once.

With --http it serves /metrics for Prometheus, /healthz (503: restart it) and
/readyz (503: it is not delivering). They show no payloads, keys or ids, and need no
password, so choose an address that only trusted clients can reach. It also serves
the page of outbox ui, on loopback or if OUTBOX_UI_TOKEN is set.

/healthz fails after five minutes without a try to poll, or later if you set --lease
or --poll-max. /readyz fails if messages stand still for a minute, plus any --lease,
--publish-timeout and --poll-max that you set. It can take 40 seconds to notice a
PROBLEM, and notices a locked table only once work fails. A pause, a rate limit or a
WARNING fails neither.

With --config it serves all outboxes of a shop file, runs their receivers, and follows
changes of the file; see outbox config. With --sleep it sends nothing to an idle
database until SIGUSR1, a POST to /wake, --wake-every or a due message wakes it.

The log goes to standard error. It never shows payloads, and shows keys only with
--log-keys. Webhook requests are signed with OUTBOX_WEBHOOK_SECRETS and carry
OUTBOX_WEBHOOK_AUTHORIZATION as their Authorization header.`,
	Examples: `
  export OUTBOX_DSN=postgres://app@db/shop
  outbox relay --publish kafka://localhost:9092 --http 127.0.0.1:9464
  outbox relay --publish kafka://localhost:9092 --workers 8 --until-empty`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Common flags", Names: "publish until-empty timeout source"},
		{Title: "Retry, backoff and dead letter flags", Names: "max-attempts retry-min retry-max on-dead publish-timeout"},
		{Title: "Circuit breaker flags", Names: "breaker-min breaker-max"},
		{Title: "Throughput flags", Names: "workers batch batch-bytes publish-concurrency publish-size tenant"},
		{Title: "Polling and wake-up flags", Names: "poll-min poll-max listen tail sleep wake-every"},
		{Title: "Retention flags", Names: "retention inbox-retention purge-every"},
		{Title: "Failover and shutdown flags", Names: "grace lease turn owner heartbeat take-over"},
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var c relayflags.Flags
		c.Define(fs)
		return func(ctx context.Context, p *cli.Process) error {
			h := &host{Flags: &c, p: p}
			return h.run(ctx, h.choose)
		}
	},
}
