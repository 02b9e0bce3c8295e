package growth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/relay"
)

// A step is one command line. In it and in says, $N is the size, and $DSN the database.
type step struct {
	need need
	line string
	// only, if set, begins the DSNs of the one engine that takes the step.
	only string
	// groups is how many times $N rows the command works on, if that is more than once.
	groups int64
	// input returns standard input. Its cost does not count.
	input func(*site) string
	// analyze marks the first step after a large change. Fresh statistics are renewed before it.
	analyze bool
	// visit uses a command that serves HTTP, which is then stopped.
	visit func(t *testing.T, url string)

	// These show that the command did its job: its exit code, a pattern in its output, and a text that it prints $N times.
	code        int
	says, lists string
}

func (s step) command() string { return strings.Fields(s.line)[0] }

// These groups have $N messages each. The messages of a key follow each other, and each has other headers.
var (
	orders    = group{number: 1, topic: "orders"}                                  // are published
	mails     = group{number: 2, topic: "mails"}                                   // die, or are held
	reminders = group{number: 3, topic: "reminders", more: `,"available_in":"9h"`} // are scheduled
	stock     = group{number: 4, topic: "stock"}                                   // stay ready
	news      = group{number: 5, topic: "news"}                                    // go to a subscriber
)

// early is the id of a message that is older than all groups.
const early = "00000000-0006-7000-8000-000000000000"

// Relays get a small batch, so that both sizes fill their windows.
var steps = []step{
	{need: flat, line: "enqueue", input: text(`{"topic":"few","type":"t","key":"a"} {"topic":"few","type":"t","key":"b","id":"` + early + `"}`)},
	{need: linear, line: "enqueue", input: orders.messages, says: `\b$N\b`},
	{need: linear, line: "relay --publish stdout: --until-empty --batch 100", analyze: true, lists: "orders.changed"},
	{need: linear, line: "enqueue --tx-size 500", input: mails.messages, says: `\b$N\b`},
	{need: linear, line: "enqueue --print-ids", input: func(s *site) string { refuseAll(s); return reminders.messages(s) }, lists: "-7000-"},
	{need: linear, line: "enqueue --revisions", input: stock.messages, says: `\b$N\b`},

	// Every table is full now.
	{need: linear, line: "migrate", analyze: true}, // looks for a counter that is behind
	{need: flat, line: "enqueue", input: text(`{"topic":"one","type":"t","available_in":"9h"}`)},
	{need: linear, line: "status", says: `\b$N/2\b`},
	{need: linear, line: "health --max-age 9h", code: cli.ExitFinding, says: `dead`},
	{need: flat, line: "show " + orders.id(7), says: `orders-3`},
	{need: flat, line: "find --id " + orders.id(7) + " --id " + mails.id(7) + " --id " + stock.id(7), says: `stock-3`},
	{need: linear, line: "find --key orders-3", says: orders.id(7)},
	{need: flat, line: "find --state published", says: `orders.changed`},
	{need: linear, line: "find --state published --limit 0", lists: "orders.changed"},
	{need: linear, line: "find --state published --limit 0 --json --payload", lists: "orders.changed"},
	{need: linear, line: "find --state published --header n=7", says: orders.id(7)},
	{need: flat, line: "parked", says: `mails`},
	{need: flat, line: "parked --state retry", only: "postgres", says: `nothing is parked`}, // others may read the table once
	{need: flat, line: "parked --id " + reminders.id(7), says: `reminders-3`},
	{need: linear, line: "parked --header n=7", says: `reminders-3`},
	{need: linear, line: "parked --topic mails --limit $N", lists: "mails.changed"},
	{need: linear, line: "parked --topic mails --limit $N --json --payload", lists: "mails.changed"},
	{need: linear, line: "ui --listen 127.0.0.1:0", visit: get("/", "/parked", "/history", "/audit", "/find?id="+orders.id(7))},
	{need: linear, line: "expire --topic stock --after 9h --dry-run"},
	{need: search, line: "replay --key a --new-ids", says: `\b1 message replayed`},
	{need: search, line: "replay --id " + early + " --new-ids", says: `\b1 message replayed`},

	{need: flat, line: "edit --payload-file - --id " + reminders.id(7), input: text(`{"n":0}`), says: `\b1\b`},
	{need: linear, line: "edit --dry-run", input: reminders.edits, says: `\b$N\b`},
	{need: linear, line: "edit", input: reminders.edits, says: `\b$N\b`},

	{need: flat, line: "discard --id " + reminders.id(7), says: `\b1\b`},
	{need: flat, line: "undo --id " + reminders.id(7), says: `\b1\b`},
	{need: linear, line: "discard --state scheduled --header n=7", says: `\b1\b`},
	{need: linear, line: "undo --header n=7", says: `\b1\b`},
	{need: linear, line: "discard --state scheduled --type reminders.changed --dry-run", says: `\b$N\b`},
	{need: linear, line: "discard --state scheduled --type reminders.changed", says: `\b$N\b`},
	{need: linear, line: "find --state discarded --limit 0 --json", analyze: true, lists: "reminders.changed"},
	{need: linear, line: "undo --topic reminders --dry-run", says: `\b$N\b`},
	{need: linear, line: "undo --topic reminders", says: `\b$N\b`},
	{need: linear, line: "discard --state ready --topic stock", analyze: true, says: `\b$N\b`},
	{need: linear, line: "replay --state discarded --topic stock", analyze: true, says: `\b$N\b`},

	{need: flat, line: "requeue --id " + mails.id(6), analyze: true, says: `\b1\b`},
	{need: linear, line: "discard --topic mails --dry-run", says: `\d`},
	{need: linear, line: "requeue --topic mails --dry-run", says: `\d`},
	{need: linear, line: "requeue --topic mails", says: `\d`},

	// Setting a control looks for a message that matches, to warn of a misspelled topic.
	{need: linear, line: "pause --topic stock"},
	{need: linear, line: "relay --publish stdout: --until-empty --batch 100", analyze: true, lists: "mails.changed"},
	{need: linear, line: "status", analyze: true, says: `shelved\s+$N/2`},
	{need: linear, line: "pace --topic other --rate 10"},
	{need: linear, line: "expire --topic other --after 9h"},
	{need: flat, line: "resume --topic stock"},
	{need: linear, line: "relay --publish stdout: --until-empty --batch 100", lists: "stock.changed"},
	{need: flat, line: "relay --publish stdout: --until-empty", analyze: true},

	{need: flat, line: "replay --id " + mails.id(7) + " --dry-run", says: `\b1\b`},
	{need: flat, line: "replay --id " + mails.id(7), says: `\b1\b`},
	{need: linear, line: "replay --topic orders --dry-run", says: `\b$N\b`},
	{need: linear, line: "replay --topic orders", says: `\b$N\b`},
	{need: linear, line: "replay --topic stock --new-ids --dry-run", analyze: true, says: `\b$N\b`},
	{need: linear, line: "replay --topic stock --new-ids --reorder --dry-run", says: `\b$N\b`},
	{need: linear, line: "relay --publish $DSN#prefix=billing --until-empty --batch 100"},

	{need: linear, line: "status --prefix billing", analyze: true},
	{need: linear, line: "relay --prefix billing --publish discard: --until-empty --batch 100"},
	{need: linear, line: "find --prefix billing --state published --topic orders --limit 0", analyze: true, lists: "orders.changed"},
	{need: linear, line: "verify --from $DSN --to $DSN#prefix=billing --topic orders --since 9h", says: `\b$N published: $N handled`},
	{need: linear, line: "verify --from $DSN --to $DSN#prefix=billing --topic stock --since 9h --json", code: cli.ExitFinding, lists: "stock.changed"},
	{need: linear, line: "catch-up --from $DSN --to $DSN#prefix=billing --topic orders --since 9h --dry-run", says: `\b0 would be filled`},
	{need: linear, line: "catch-up --from $DSN --to $DSN#prefix=billing --topic mails --since 9h --again", groups: 4, says: `\b[1-9]\d{2,} filled, 1 repeated`},
	{need: flat, line: "positions --prefix billing"},
	{need: flat, line: "skip --prefix billing --all", code: cli.ExitFailed, says: `no position`},
	{need: flat, line: "reread --prefix billing --all", code: cli.ExitFailed, says: `no position`},
	{need: linear, line: "receive --prefix billing --from http://127.0.0.1:0/#unsigned=true", visit: post},
	{need: linear, line: "purge --prefix billing --inbox --older-than 168h"},

	{need: linear, line: "erase --key orders-3 --dry-run", says: `\b4\b`},
	{need: linear, line: "erase --key orders-3", says: `\b4\b`},
	{need: flat, line: "audit", says: `erase`},
	{need: linear, line: "move --to $DSN --to-prefix moved --dry-run"},
	{need: linear, line: "move --to $DSN --to-prefix moved", groups: 12},
	{need: flat, line: "purge --prefix moved --older-than 9h", says: `\b0\b`},
	{need: linear, line: "purge --prefix moved --older-than 0 --dry-run", says: `\d{4}`},
	{need: linear, line: "purge --prefix moved --older-than 0", says: `\d{4}`},

	{need: linear, line: "subscribers --prefix moved --enable", analyze: true, says: `are enabled`}, // may build an index
	{need: linear, line: "enqueue --prefix moved", input: news.messages, says: `\b$N\b`},
	{need: linear, line: "relay --prefix moved --publish subscribers: --take-over database --until-empty --batch 100", analyze: true},
	{need: linear, line: "receive --prefix billing --from $DSN#prefix=moved&topics=news --http 127.0.0.1:0", analyze: true, visit: caughtUp, says: `stored=$N\b`},
	{need: linear, line: "subscribers --prefix moved", says: `billing`},
	{need: flat, line: "close-position --from $DSN#prefix=moved --to $DSN#prefix=billing --topic news", code: cli.ExitFailed, says: `to a broker`},
	{need: linear, line: "subscribers --prefix moved --remove billing", says: `is removed`},
	{need: linear, line: "purge --prefix moved --older-than 0 --dry-run", says: `\d{4}`},
	{need: linear, line: "purge --prefix moved --older-than 0", says: `\d{4}`},
}

// A group is the messages of one topic, two for each key.
type group struct {
	number      int
	topic, more string
}

// id returns the id of a message. Its hash spreads the ids over their index, like random ones.
func (g group) id(i int) string {
	return fmt.Sprintf("%08x-000%d-7000-8000-%012x", uint32(i)*2654435761, g.number, i)
}

func (g group) messages(s *site) string {
	var b strings.Builder
	for i := range s.size {
		fmt.Fprintf(&b, `{"id":%q,"topic":%q,"type":"%[2]s.changed","key":"%[2]s-%d","headers":{"n":"%d"},"data":{"n":%[4]d,"note":"%200[4]d"}%s}`+"\n",
			g.id(i), g.topic, i/2, i, g.more)
	}
	return b.String()
}

func (g group) edits(s *site) string {
	var b strings.Builder
	for i := range s.size {
		fmt.Fprintf(&b, `{"id":%q,"data":{"n":-1,"note":"%200d"}}`+"\n", g.id(i), i)
	}
	return b.String()
}

func text(input string) func(*site) string { return func(*site) string { return input } }

// refuseAll makes the first ready message of each key dead.
func refuseAll(s *site) {
	d, db, err := database.Reopen(s.dsn)
	if err != nil {
		s.t.Fatal(err)
	}
	defer db.Close()
	box, err := outbox.New(db, d, outbox.Config{})
	if err != nil {
		s.t.Fatal(err)
	}
	r, err := relay.New(box, relay.PublisherFunc(func(_ context.Context, messages []relay.Message) []error {
		results := make([]error, len(messages))
		for i := range results {
			results[i] = relay.Permanent(errors.New("no such address"))
		}
		return results
	}), relay.Config{Observer: relay.NewLog(box, relay.LogConfig{Logger: slog.New(slog.DiscardHandler)})})
	if err == nil {
		err = r.Drain(s.t.Context(), nil)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func get(paths ...string) func(*testing.T, string) {
	return func(t *testing.T, url string) {
		for _, path := range paths {
			request(t, http.MethodGet, url+path, "")
		}
	}
}

func post(t *testing.T, url string) {
	request(t, http.MethodPost, url, `{"specversion":"1.0","id":"1","source":"shop","type":"order.placed","topic":"orders"}`)
}

// caughtUp waits until a receiver's source has nothing more for it.
func caughtUp(t *testing.T, url string) {
	none := regexp.MustCompile(`(?m)^outbox_receiver_waiting\S* 0$`)
	await.NoError(t, "the receiver to catch up", func(ctx context.Context) error {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/metrics", http.NoBody)
		if err != nil {
			return err
		}
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if metrics, err := io.ReadAll(response.Body); err != nil || none.Match(metrics) {
			return err
		}
		return errors.New("messages wait")
	})
}

// request repeats a request until the command serves it.
func request(t *testing.T, method, url, body string) {
	await.NoError(t, method+" "+url, func(ctx context.Context) error {
		r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
		if err != nil {
			return err
		}
		r.Header.Set("Content-Type", "application/cloudevents+json")
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode < 300 {
			return err
		}
		return errors.New(response.Status)
	})
}
