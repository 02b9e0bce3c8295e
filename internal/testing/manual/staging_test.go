package manual_test

import (
	"context"
	"database/sql"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/standin/ora"
	"github.com/outbox-suite/outbox/internal/testing/standin/tds"
	"github.com/outbox-suite/outbox/oracle"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/sqlserver"
)

// After the recipe, nothing old arrives, and each key's next revision does.
func TestStagingRecipe(t *testing.T) {
	inDocs(t)
	recipe := section(t, document(t, "operate/backups.md"), "Copying a database or a tenant")
	test := func(t *testing.T, db *sql.DB, d dialect.Dialect) {
		box := migrated(t, db, d, outbox.Config{Revisions: true})
		runProduction(t, box)

		executeLines(t, db, folded(d, stagingSQL(t, recipe, d)))

		broker := developmentBroker(t)
		for key, revision := range map[string]int64{"behind": 4, "unseen": 2, "ahead": 1} {
			enqueueRevision(t, box, key, revision, "new "+key)
		}
		publishTo(t, box, broker)
		if n, err := broker.XLen(t.Context(), "orders").Result(); n != 3 || err != nil {
			t.Fatalf("staging published %d messages, error %v; want 3", n, err)
		}
		if got, want := handleNotes(t, box, broker, 3), []string{"new ahead", "new behind", "new unseen"}; !slices.Equal(got, want) {
			t.Errorf("staging handled %q, want %q", got, want)
		}
	}
	everywhere(t, test)
	onStandIns(t, test)
}

// runProduction leaves messages at each stage of their way, and a consumer that disagrees with the producer about three keys.
func runProduction(t *testing.T, box *outbox.Outbox) {
	t.Helper()
	broker := developmentBroker(t)
	enqueueRevision(t, box, "behind", 1, "handled")
	publishTo(t, box, broker)
	handleNotes(t, box, broker, 1)
	enqueueRevision(t, box, "behind", 2, "at the broker")
	publishTo(t, box, broker)
	enqueueRevision(t, box, "behind", 3, "in the producer's outbox")
	enqueueRevision(t, box, "unseen", 1, "in the producer's outbox")

	// The consumer's tables may have been copied later than the producer's.
	succeed(t, outboxtest.NewConsumer(t, box, consumer.Config{Name: "billing"}).Skip(t.Context(), "ahead", 1))
	for _, o := range []*outbox.Outbox{box, migrated(t, box.DB(), box.Dialect(), outbox.Config{Prefix: "billing"})} {
		for _, delay := range []time.Duration{0, time.Millisecond} {
			enqueueOne(t, o, outbox.Message{Topic: orderNoted.Topic, Type: orderNoted.Type, Payload: []byte(`"stored"`), Delay: delay})
		}
		operator, err := o.As("ada", "an incident in production")
		succeed(t, err)
		succeed(t, operator.Pause(t.Context(), outbox.Scope{}, time.Hour))
	}
}

// stagingSQL returns the recipe's statements as its table spells them for an engine.
func stagingSQL(t *testing.T, recipe string, d dialect.Dialect) string {
	t.Helper()
	script := strings.ReplaceAll(blocks(recipe, "sql")[0], "\n\n", "\n")
	name, differs := map[string]string{"mysql": "MySQL, MariaDB", "sqlserver": "SQL Server", "oracle": "Oracle"}[d.Name()]
	if !differs {
		return script
	}
	row := regexp.MustCompile("\n" + name + " \\| (?:`` |`)(.*?)(?: ``|`) \\| `(.*)`\n").FindStringSubmatch(recipe)
	if row == nil {
		t.Fatalf("the recipe has no row for %s", name)
	}
	return strings.NewReplacer(" key,", " "+row[1]+",", "'billing'", row[2]).Replace(script)
}

var unquotedTable = regexp.MustCompile(`\b(outbox|billing)(_\w+)?(;| |$)`)

// folded does to the tables' names what Oracle does, and its stand-in does not.
func folded(d dialect.Dialect, text string) string {
	if d.Name() != "oracle" {
		return text
	}
	return unquotedTable.ReplaceAllStringFunc(text, func(name string) string {
		return unquotedTable.ReplaceAllString(name, `"`+strings.ToUpper(strings.TrimRight(name, "; "))+`"$3`)
	})
}

// onStandIns runs test on the stand-ins for SQL Server and Oracle.
func onStandIns(t *testing.T, test func(t *testing.T, db *sql.DB, d dialect.Dialect)) {
	t.Helper()
	type standIn interface {
		DSN() string
		Close(context.Context) error
	}
	on := func(d dialect.Dialect, open func(string) (*sql.DB, error), start func(context.Context, string) (standIn, error)) {
		t.Run(d.Name(), func(t *testing.T) {
			level.Long(t, "runs on the stand-in, which rewrites each statement")
			server, err := start(context.Background(), optin.Servers(t, "postgres")[0].DSN)
			succeed(t, err)
			defer func() { succeed(t, server.Close(context.Background())) }()
			db, err := open(server.DSN())
			succeed(t, err)
			defer db.Close()
			test(t, db, d)
		})
	}
	on(sqlserver.New(), sqlserver.Open, func(ctx context.Context, dsn string) (standIn, error) { return tds.Start(ctx, dsn) })
	on(oracle.New(), oracle.Open, func(ctx context.Context, dsn string) (standIn, error) { return ora.Start(ctx, dsn) })
}

func enqueueRevision(t *testing.T, box *outbox.Outbox, key string, revision int64, note string) {
	t.Helper()
	m, err := orderNoted.Message(key, note)
	succeed(t, err)
	m.Revision = revision
	enqueueOne(t, box, m)
}

func publishTo(t *testing.T, box *outbox.Outbox, broker *goredis.Client) {
	t.Helper()
	publisher, err := redis.New(broker, redis.Config{})
	succeed(t, err)
	succeed(t, outboxtest.Drain(t.Context(), box, publisher))
}
