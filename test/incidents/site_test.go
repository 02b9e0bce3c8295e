package incidents

import (
	"context"
	"crypto/rand"
	"database/sql"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/test/internal/pagetest"
)

// options choose a site. The zero value has subscribers, no revisions, and follow-up events with stable ids.
type options struct {
	source    source
	revisions bool
	randomIDs bool // for billing's follow-up events
	// prepare may change the site before its programs start.
	prepare func(*site)
}

// A site is a running shop, and the shell of its operator.
type site struct {
	pagetest.Machine // replaces text in the page's commands
	options

	t     *testing.T
	dir   string            // where commands run
	env   map[string]string // of the commands
	began string            // a time before the first message

	orders                     *producer
	invoices                   *sender // billing's outbox for follow-up events
	billing, ledger, warehouse *service
	services                   []*service // those that the judge asks
	redis                      string     // the server's address, once startRedis has run
	exchange                   *exchange

	server, id, password string
	superuser            *sql.DB // creates users and databases, and nothing else
	users                map[string]bool
	databases            []*database
	programs             []*program
}

// newSite starts a shop, and returns once each consumer has handled some messages. It makes the test parallel.
func newSite(t *testing.T, o options) *site {
	t.Helper()
	level.Long(t, "runs a shop through an incident")
	t.Parallel()
	s := &site{
		options: o, t: t, dir: t.TempDir(), users: make(map[string]bool), exchange: newExchange("billing", "warehouse"),
		server: optin.Servers(t, "postgres")[0].DSN, id: "site_" + strings.ToLower(rand.Text()[:8]), password: rand.Text(),
	}
	must(t, build())
	var err error
	s.superuser, err = postgres.Open(s.server)
	must(t, err)
	t.Cleanup(s.close)
	s.env = map[string]string{"PATH": bin + string(os.PathListSeparator) + os.Getenv("PATH")}
	s.began = now()

	s.openShop()
	s.env["ORDERS_DSN"], s.env["BILLING_DSN"] = s.orders.db.dsn(operator), s.billing.db.dsn(operator)
	if o.prepare != nil {
		o.prepare(s)
	}
	s.orders.startRelay()
	for _, c := range s.services {
		c.start()
	}
	s.orders.startTraffic()
	s.flow()
	return s
}

func (s *site) stopPrograms() {
	for _, p := range s.programs {
		p.stop()
	}
}

func (s *site) close() {
	s.stopPrograms()
	for _, p := range s.programs {
		if s.t.Failed() && p.log.String() != "" {
			s.t.Logf("the log of %s:\n%s", p.name, &p.log)
		}
	}
	for _, db := range s.databases {
		db.drop()
	}
	for name := range s.users {
		s.asSuperuser("DROP ROLE " + s.user(name))
	}
	must(s.t, s.superuser.Close())
}

// now returns the time as a page's command takes it.
func now() string { return time.Now().UTC().Format("2006-01-02T15:04:05.000000Z") }

// flow waits for some more traffic, and until each consumer has handled it, unless that or its producer's relay is stopped.
func (s *site) flow() {
	s.t.Helper()
	s.orders.awaitTraffic(12)
	for _, c := range s.services {
		if c.isRunning() && c.from.relay != nil {
			c.awaitHandled()
		}
	}
}

// A program runs in the test's process, with pools of its own.
type program struct {
	name    string
	log     cmdtest.Buffer
	closers []io.Closer
	cancel  context.CancelFunc
	done    chan struct{}
}

func (s *site) newProgram(name string) *program {
	p := &program{name: name}
	s.programs = append(s.programs, p)
	return p
}

func (p *program) logger() *slog.Logger { return slog.New(slog.NewTextHandler(&p.log, nil)) }

// open returns a pool that closes when the program stops.
func (p *program) open(db *database, user string) *sql.DB {
	pool := db.open(user)
	p.closers = append(p.closers, pool)
	return pool
}

// start calls run in the background. An error fails the test.
func (p *program) start(t *testing.T, run func(context.Context) error) {
	var ctx context.Context
	ctx, p.cancel = context.WithCancel(context.Background())
	p.done = make(chan struct{})
	go func() {
		defer close(p.done)
		if err := run(ctx); err != nil && ctx.Err() == nil {
			t.Errorf("%s has ended: %v", p.name, err)
		}
	}()
}

// stop ends the program, if there is one.
func (p *program) stop() {
	if p == nil {
		return
	}
	if p.cancel != nil {
		p.cancel()
		<-p.done
	}
	for _, c := range p.closers {
		c.Close()
	}
}
