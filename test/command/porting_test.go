package command

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/platform"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
)

// TestPorting gives the commands of porting.md to a shell, while a service produces and consumes. It fills in only
// the DSNs and the role, shortens the conformance suite and the forwarding, and does what the text between
// the commands asks for.
func TestPorting(t *testing.T) {
	level.Long(t, "moves between servers")
	platform.NeedsUnix(t, "the guide is a shell script")
	need.Program(t, "psql")
	text := cmdtest.ReadFile(t, "../../docs/switch/porting.md")
	blocks := regexp.MustCompile(`(?m)(^    .+\n)+`).FindAllString(text, -1)
	if len(blocks) != 8 { // package incidents follows the two for subscribers
		t.Fatalf("the test knows 8 blocks of commands, but the guide has %d", len(blocks))
	}
	guide := portingGuide{plan: blocks[0], test: blocks[1], move: blocks[2], grant: blocks[3]}
	for _, prompted := range regexp.MustCompile(`\$ (.+\n)`).FindAllStringSubmatch(blocks[4], -1) {
		guide.check += prompted[1]
	}
	// Other tests run all scenarios, which need an idle server.
	guide.test = strings.NewReplacer("--short", "--short --scenario '^Enqueue/'", "^Move/", "^Move/CarriesEverything").Replace(guide.test)
	t.Run("usual", guide.port)

	firstMove, _, _ := strings.Cut(guide.move, "\n")
	guide.move = firstMove + "\n" + strings.Replace(blocks[7], "30m", "2s", 1)
	guide.test = "" // the servers are the same
	t.Run("forwarding", guide.port)
}

// A portingGuide holds the guide's blocks of commands.
type portingGuide struct{ plan, test, move, grant, check string }

func (g portingGuide) port(t *testing.T) {
	addr, _ := natsServer(t)
	broker := "nats://app:hunter2@" + addr
	server := optin.Servers(t, "postgres")[0].DSN
	role, password := newRole(t, server)
	source := dbtest.New(t, "mysql", optin.Servers(t, "mysql")[0].DSN)
	target := dbtest.New(t, "postgres", server)
	follow := terminal(t, strings.NewReplacer(
		"mysql://owner@old.internal:3306/shop", source.DSN, "postgres://owner@new.internal:5432/shop", target.DSN, "shop-api", role))
	for _, db := range []dbtest.Database{source, target} {
		db.Do(t, "CREATE TABLE payments (n integer PRIMARY KEY)")
		db.Do(t, "CREATE TABLE ledger (nth serial, n integer)")
	}
	cmdtest.New(t).OK("", "migrate", "--dsn", source.DSN)

	old := startService(t, source, broker)
	for range 25 * accounts {
		succeeds(t, old.pay())
	}
	await.True(t, "25 payments wait in billing", func() bool {
		s, err := old.billing.Outbox().Stats(t.Context())
		return err == nil && s.Ready == 0 && s.Retry+s.Held == 25 && len(ledger(t, source)) == 25*(accounts-1)
	})
	shows(t, old.log.String(), "this consumer is new")
	shows(t, follow(g.plan), `"billing" stays behind (waiting messages: 25)`, "outbox move --prefix billing --done 72h\n")
	follow(g.test)

	refused := old.keepPaying()
	if out := follow(g.move); strings.Count(out, "stays behind") != 1 {
		t.Error("want only the first move to leave an outbox behind")
	}
	if err := <-refused; !errors.Is(err, outbox.ErrMoved) {
		t.Fatalf("the producer got %v, want ErrMoved", err)
	}
	old.stop()
	for _, n := range numbers(t, source, "SELECT n FROM payments") {
		target.Do(t, "INSERT INTO payments VALUES ($1)", n)
	}
	for _, n := range ledger(t, source) {
		target.Do(t, "INSERT INTO ledger (n) VALUES ($1)", n)
	}
	target.Do(t, "GRANT ALL ON payments, ledger, ledger_nth_seq TO "+role)
	follow(g.grant)

	next := startService(t, connect(t, dsns.WithUser(target.DSN, role, password)), broker)
	for range accounts {
		succeeds(t, next.pay())
	}
	want := numbers(t, target, "SELECT n FROM payments ORDER BY n")
	await.True(t, "each account's last payment", func() bool {
		got := ledger(t, target)
		return !slices.ContainsFunc(want[len(want)-accounts:], func(n int) bool { return !slices.Contains(got, n) })
	})
	if got := ledger(t, target); !slices.Equal(byAccount(got), byAccount(want)) {
		t.Errorf("want %d payments, once and in order per account, got %v", len(want), got)
	}
	await.True(t, "billing has settled and reported", func() bool {
		s, err := next.billing.Outbox().Stats(t.Context())
		list, _ := next.billing.Outbox().Receivers(t.Context())
		return err == nil && s.Ready+s.Retry+s.Held == 0 && slices.ContainsFunc(list, func(r outbox.ReceiverState) bool { return r.Running })
	})
	follow(g.check)
	if log := next.log.String(); strings.Contains(log, "consumer is new") || strings.Contains(log, "new consumer") {
		t.Errorf("the moved consumer is called new:\n%s", log)
	}
}

// terminal returns a function that runs commands and returns their output. Exported variables last from call to call.
func terminal(t *testing.T, fill *strings.Replacer) func(script string) string {
	exported := cmdtest.File(t, "")
	return func(script string) string {
		t.Helper()
		sh := exec.CommandContext(t.Context(), "sh", "-euc", ". \"$0\"\n"+fill.Replace(script)+`export -p >"$0"`, exported)
		sh.Env = []string{"PATH=" + filepath.Dir(cmdtest.Executable) + ":" + os.Getenv("PATH")}
		out, err := sh.CombinedOutput()
		t.Logf("\n%s%s", script, out)
		succeeds(t, err)
		return string(out)
	}
}

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, dsn string) dbtest.Database {
	db, err := postgres.Open(dsn)
	succeeds(t, err)
	t.Cleanup(func() { db.Close() })
	return dbtest.Database{DB: db, DSN: dsn, Dialect: postgres.New()}
}

func newRole(t *testing.T, server string) (name, password string) {
	name, password = "shop_"+strings.ToLower(rand.Text()), rand.Text()
	admin := connect(t, server)
	admin.Do(t, fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD '%s'", name, password))
	t.Cleanup(func() { admin.Do(t, "DROP ROLE "+name) })
	return name, password
}

// accounts is the number of keys. Payment n belongs to the account n % accounts.
const accounts = 3

func byAccount(payments []int) []int {
	return slices.SortedStableFunc(slices.Values(payments), func(a, b int) int { return a%accounts - b%accounts })
}

func numbers(t *testing.T, db dbtest.Database, query string) []int {
	list, err := sqlstore.Query(t.Context(), db.DB, sqlstore.One[int], query)
	succeeds(t, err)
	return list
}

func ledger(t *testing.T, db dbtest.Database) []int {
	return numbers(t, db, "SELECT n FROM ledger ORDER BY nth")
}

// A paymentService sends payments through a broker to its own consumer, which writes them to a ledger.
type paymentService struct {
	t       *testing.T
	box     *outbox.Outbox
	billing *consumer.Consumer
	log     cmdtest.Buffer
	running sync.WaitGroup
	stop    func()
}

// startService starts the consumer and a relay. On MySQL, the handler fails for one account, whose payments then wait.
func startService(t *testing.T, db dbtest.Database, broker string) *paymentService {
	s := &paymentService{t: t}
	log := slog.New(slog.NewTextHandler(&s.log, nil))
	source, err := nats.NewSource(broker, nats.SourceConfig{Stream: "SHOP", Logger: log})
	succeeds(t, err)
	s.box, err = outbox.New(db.DB, db.Dialect, outbox.Config{})
	succeeds(t, err)
	s.billing, err = consumer.Open(t.Context(), db.DB, db.Dialect, consumer.Config{
		Name: "billing", Source: source, Logger: log,
		Relay: relay.Config{RetryMin: time.Second, RetryMax: time.Second, MaxAttempts: 1 << 20},
	})
	succeeds(t, err)
	consumer.Handle(s.billing, outbox.Event[int]{Topic: "payments", Type: "payment.taken"}, func(ctx context.Context, tx *sql.Tx, n int) error {
		if db.IsMySQL() && n%accounts == 0 {
			return errors.New("the account is locked")
		}
		_, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO ledger (n) VALUES (%d)", n))
		return err
	})
	ctx, cancel := context.WithCancel(t.Context())
	s.running.Go(func() {
		if err := s.billing.Run(ctx); ctx.Err() == nil {
			t.Errorf("billing ended early: %v", err)
		}
	})
	sender := cmdtest.With(t, map[string]string{"OUTBOX_DSN": db.DSN}).Go("relay", "--publish", broker+"?prefix=shop.")
	s.stop = func() {
		cancel()
		sender.Stop()
		s.running.Wait()
	}
	t.Cleanup(s.running.Wait)
	return s
}

// pay commits the next payment with its message.
func (s *paymentService) pay() error {
	ctx := s.t.Context()
	tx, err := s.box.DB().BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	var n int
	if err := tx.QueryRowContext(ctx, "SELECT count(*) FROM payments").Scan(&n); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO payments VALUES (%d)", n)); err != nil {
		return err
	}
	m := outbox.Message{Topic: "payments", Type: "payment.taken", Key: fmt.Sprint(n % accounts), Payload: fmt.Append(nil, n)}
	if _, err := s.box.Enqueue(ctx, tx, m); err != nil {
		return err
	}
	return tx.Commit()
}

// keepPaying pays until the first error, or until only a hang explains that there is none.
func (s *paymentService) keepPaying() <-chan error {
	failure := make(chan error, 1)
	s.running.Go(func() {
		ctx, cancel := context.WithTimeout(s.t.Context(), await.Patience)
		defer cancel()
		err := s.pay()
		for err == nil && backoff.Sleep(ctx, 20*time.Millisecond) {
			err = s.pay()
		}
		failure <- err
	})
	return failure
}
