package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// subscriberList is the JSON of outbox subscribers.
type subscriberList struct {
	Enabled       bool
	MaxLagSeconds float64 `json:"max_lag_seconds"`
	Subscribers   []listedSubscriber
}

type listedSubscriber struct {
	Name, State string
	Topics      []string
	Unread      int
	LagSeconds  float64 `json:"lag_seconds"`
}

func subscribersOf(s *cmdtest.Shell) (list subscriberList) {
	s.T.Helper()
	s.JSON(&list, "subscribers")
	return list
}

// newProducer returns an outbox that has enabled subscribers.
func newProducer(t *testing.T) *cmdtest.Shell {
	t.Helper()
	s := cmdtest.Migrated(t)
	s.OK("", "subscribers", "--enable")
	return s
}

// announce enqueues n messages for each key, and relays them to the subscribers.
func announce(producer *cmdtest.Shell, topic string, n int, keys ...string) {
	producer.T.Helper()
	producer.EnqueueKeys(topic, n, keys...)
	producer.OK("", "relay", "--publish", "subscribers:", "--until-empty")
}

// sourceOf returns the shell's outbox as a source with options.
func sourceOf(producer *cmdtest.Shell, options string) string {
	if prefix := producer.Env["OUTBOX_PREFIX"]; prefix != "" {
		options += "&prefix=" + prefix
	}
	return producer.Env["OUTBOX_DSN"] + "#" + options
}

// subscribe runs a receiver until the producer lists it under name, with nothing unread.
func subscribe(consumer, producer *cmdtest.Shell, name, options string, flags ...string) cmdtest.Result {
	consumer.T.Helper()
	p := consumer.Go(append([]string{"receive", "--from", sourceOf(producer, options)}, flags...)...)
	awaitRead(p, producer, name)
	r := p.Stop()
	if r.Code != cli.ExitOK {
		consumer.T.Errorf("the receiver ended with %v, want exit code 0", r)
	}
	return r
}

func awaitRead(p *cmdtest.Running, producer *cmdtest.Shell, name string) {
	producer.T.Helper()
	p.Await(name+" has read all", func() bool {
		return slices.ContainsFunc(subscribersOf(producer).Subscribers, func(s listedSubscriber) bool { return s.Name == name && s.Unread == 0 })
	})
}

func TestEraseNamesTheSubscriber(t *testing.T) {
	t.Parallel()
	producer, consumer := newProducer(t), cmdtest.Migrated(t)
	announce(producer, "orders", 1, "a")
	producer.Says(cli.ExitOK, "erase --key a", "0 messages erased", "1 left", "the first subscriber has yet to come")
	subscribe(consumer, producer, "billing", "topics=orders", "--name", "billing")
	announce(producer, "orders", 1, "a")
	producer.Says(cli.ExitOK, "erase --key a", "1 message erased", "1 left", `subscriber "billing"`, "--remove billing")
	producer.OK("", "subscribers", "--remove", "billing")
	producer.Says(cli.ExitOK, "erase --key a", "1 message erased", "1 erased earlier")
}

func TestMigrateRaisesTheCounterForSubscribers(t *testing.T) {
	t.Parallel()
	producer, consumer := newProducer(t), cmdtest.Migrated(t)
	announce(producer, "orders", 3, "a")
	subscribe(consumer, producer, "billing", "topics=orders", "--name", "billing")
	producer.Says(cli.ExitOK, "purge --older-than 0", "3 messages purged")
	execSQL(producer, "DELETE FROM sqlite_sequence") // as in a copy of the rows
	producer.OK("", "migrate")
	announce(producer, "orders", 2, "a")
	if list := subscribersOf(producer).Subscribers; list[0].Unread != 2 {
		t.Errorf("got %+v, want 2 unread messages", list)
	}
}

func TestClosePositionRefuses(t *testing.T) {
	t.Parallel()
	producer, consumer := newProducer(t), cmdtest.Migrated(t)
	announce(producer, "orders", 1, "a") // without one, the subscriber has read all before it stores a position
	subscribe(consumer, producer, "billing", "topics=orders", "--name", "billing")
	consumer.Env["OUTBOX_PRODUCER"] = producer.Env["OUTBOX_DSN"]
	consumer.Says(cli.ExitFailed, "close-position --topic orders", "do not all publish to a broker")
	producer.OK("", "relay", "--publish", cmdtest.Migrated(t).Env["OUTBOX_DSN"]+"#prefix=outbox", "--until-empty")
	consumer.Says(cli.ExitUsage, "close-position --topic order", "has never subscribed")
	consumer.Says(cli.ExitOK, "close-position --topic orders", `the positions in "orders" are closed`)
	consumer.Says(cli.ExitOK, "audit", "close position")
}

func TestEnableSubscribers(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	s.Says(cli.ExitOK, "subscribers", "not enabled", "--enable")
	if list := subscribersOf(s); list.Enabled || list.Subscribers == nil {
		t.Errorf("got %+v, want an empty list that is not enabled", list)
	}
	s.Says(cli.ExitFailed, "relay --publish subscribers: --until-empty", "outbox subscribers --enable")
	s.Says(cli.ExitOK, "subscribers --enable", "subscribers are enabled", "up to 168h")
	s.Says(cli.ExitOK, "subscribers --enable --max-lag 336h", "up to 336h")
	s.Says(cli.ExitOK, "subscribers --enable", "up to 336h")
	s.Says(cli.ExitOK, "subscribers", "no subscribers yet")
	printsJSON(s, "subscribers --enable", `{"enabled": true, "max_lag_seconds": 1209600, "subscribers": []}`)
	s.Says(cli.ExitOK, "relay --publish subscribers: --until-empty")
}

func TestSubscribersMistakes(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	for line, want := range map[string]string{
		"subscribers --enable --remove a":            "exclude each other",
		"subscribers --max-lag 1h":                   "needs --enable",
		"subscribers --remove a --max-lag 1h":        "needs --enable",
		"subscribers --enable --max-lag 7d":          "no unit for days",
		"subscribers --enable --max-lag 0":           "above 0",
		"subscribers --enable --reason new":          "only --remove is audited",
		"subscribers --remove=":                      "name a subscriber",
		"subscribers --remove billing":               "this outbox has none",
		"relay --publish subscribers:billing":        "nothing after its colon",
		"receive --name billing --from subscribers:": "give the producer's DSN",
	} {
		s.Says(cli.ExitUsage, line, want)
	}
	if subscribersOf(s).Enabled {
		t.Error("a refused command has enabled subscribers")
	}
}

func TestPurgeWaitsUntilASubscriberIsRemoved(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	t.Parallel()
	onEveryEngine(t, checkPurgeWaits)
}

func checkPurgeWaits(t *testing.T, s *cmdtest.Shell) {
	t.Helper()
	s.OK("", "subscribers", "--enable")
	announce(s, "orders", 2, "a")
	subscribe(newBilling(t), s, "billing", "topics=refunds,orders")
	hides(t, s.Says(cli.ExitOK, "purge --older-than 0 --dry-run", "2 messages would be purged"), "billing")
	announce(s, "orders", 3, "b")

	s.Says(cli.ExitOK, "subscribers", "SUBSCRIBER STATE LAG UNREAD LAST READ TOPICS billing ", " 3 ", " ago orders,refunds", "up to 168h")
	if got := subscribersOf(s).Subscribers[0]; got.Unread != 3 || got.LagSeconds <= 0 || got.State == "" || !slices.Equal(got.Topics, []string{"orders", "refunds"}) {
		t.Errorf("got %+v, want a state, 3 unread messages, a lag and both topics", got)
	}
	hides(t, s.Says(cli.ExitOK, "purge --older-than 1h --dry-run", "0 messages"), "billing")
	// The row at a lagging subscriber's position stays too.
	s.Says(cli.ExitOK, "purge --older-than 0 --dry-run", "1 message would be purged", `for the subscribers "billing"`)
	printsJSON(s, "purge --older-than 0 --dry-run", `{"would_be_purged": 1, "kept_for": ["billing"]}`)
	s.Says(cli.ExitOK, "purge --older-than 0", "1 message purged", `until they are 168h0m0s old, for the subscribers "billing"`)
	printsJSON(s, "purge --older-than 0", `{"purged": 0, "kept_for": ["billing"]}`)

	s.Says(cli.ExitUsage, "subscribers --remove biling", `this outbox has "billing"`, `did you mean "billing"?`)
	s.Says(cli.ExitOK, "subscribers --remove billing --by ann --reason retired", `subscriber "billing" is removed`)
	s.Says(cli.ExitOK, "audit", "ann remove subscriber", "billing", "retired")
	prints(s, "purge --older-than 0", "4 messages purged")
}

func TestPurgePassesASubscriberBeyondTheMaxLag(t *testing.T) {
	t.Parallel()
	s, billing := newProducer(t), newBilling(t)
	subscribe(billing, s, "billing", "topics=orders")
	announce(s, "orders", 3, "a")
	age := func(hours string) {
		execSQL(s, "UPDATE outbox_done SET done_at = done_at - "+hours+" * 3600 * 1000000")
	}
	age("100")
	s.Says(cli.ExitOK, "subscribers", "billing behind 4d4h")
	s.Says(cli.ExitOK, "purge --older-than 1h --dry-run", "0 messages would be purged", `"billing"`)
	age("100")
	prints(s, "purge --older-than 170h --dry-run", "3 messages would be purged")
	prints(s, "purge --older-than 1h", "3 messages purged")
	s.Says(cli.ExitOK, "subscribers", "billing overrun")
}

func TestMoveTakesSubscribersAlong(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	t.Parallel()
	old, billing := newProducer(t), newBilling(t)
	announce(old, "orders", 2, "a")
	subscribe(billing, old, "billing", "topics=orders")
	announce(old, "orders", 2, "b")

	moved := cmdtest.New(t)
	old.Env["OUTBOX_TO_DSN"] = moved.Env["OUTBOX_DSN"]
	old.Says(cli.ExitOK, "move --dry-run", "subscribers 1 ", "would come along", "the target's DSN")
	old.Says(cli.ExitOK, "move --dry-run --json", `"subscribers": 1`)
	old.Says(cli.ExitOK, "move", "subscribers 1 ", "came along", "the target's DSN")
	moved.Says(cli.ExitOK, "subscribers", "billing")

	announce(moved, "orders", 2, "c")
	subscribe(billing, moved, "billing", "topics=orders")
	inOrder(t, billing.Deliver(), 2, "a", "b", "c")
}

func TestSubscribersRole(t *testing.T) {
	t.Parallel()
	s := cmdtest.With(t, nil)
	for _, engine := range enginesWithGrants {
		hides(t, s.OK("", grantsLine(engine)...)+s.OK("", grantsLine(engine, "--role", "app")...), "-- subscriber")
		shows(t, s.OK("", grantsLine(engine, "--subscriber-role", "BILLING")...), "-- subscriber", "BILLING")
	}
	s.Says(cli.ExitUsage, "schema --engine postgres --subscriber-role a", "need --grants")

	onEnginesWithUsers(t, func(t *testing.T, engine string, server *containers.Server) {
		owner, billing := onServer(t, server), newBilling(t)
		owner.OK("", "subscribers", "--enable")
		announce(owner, "orders", 2, "a")
		p := billing.Go("receive", "--from", sourceOf(loginWith(owner, engine, "subscriber"), "topics=orders"))
		awaitRead(p, owner, "billing")
		hides(t, p.Stop().Err, marker)
		inOrder(t, billing.Deliver(), 2, "a")
		loginWith(owner, engine, "operator").Says(cli.ExitOK, "subscribers --remove billing", "is removed")
	})
}

func TestSubscribersOfManyOutboxes(t *testing.T) {
	t.Parallel()
	orders, mails := cmdtest.Migrated(t), cmdtest.Migrated(t)
	s := shellOver(t, "orders: {dsn-env: ORDERS}", "mails: {dsn-env: MAILS}", "gone: {dsn-env: GONE}")
	gone := filepath.Join(t.TempDir(), "gone.db")
	s.Env["ORDERS"], s.Env["MAILS"], s.Env["GONE"] = orders.Env["OUTBOX_DSN"], mails.Env["OUTBOX_DSN"], "sqlite:"+gone
	reports(s, cli.ExitUsage, "subscribers --enable", "--all-outboxes")
	reports(s, cli.ExitOK, "subscribers --outbox orders --outbox mails", "no subscribers")
	reports(s, cli.ExitOK, "subscribers --enable --outbox orders", "orders sqlite ok subscribers are enabled")
	if subscribersOf(mails).Enabled {
		t.Error("an outbox that was not named has enabled subscribers")
	}
	subscribe(newBilling(t), orders, "billing", "topics=orders")
	reports(s, cli.ExitFailed, "subscribers", "OUTBOX ENGINE SUBSCRIBER", "orders sqlite billing", "failed for 1 of 3")
	reports(s, cli.ExitOK, "subscribers --outbox orders --json", `"name": "orders"`, `"name": "billing"`)
	reports(s, cli.ExitUsage, "subscribers --remove billing", "--all-outboxes")
	reports(s, cli.ExitFailed, "subscribers --remove billing --outbox orders --outbox mails", "mails sqlite failed", `orders sqlite ok subscriber "billing" is removed`)
	if _, err := os.Stat(gone); err == nil || len(subscribersOf(orders).Subscribers) > 0 {
		t.Error("want no new file, and no subscriber")
	}
}
