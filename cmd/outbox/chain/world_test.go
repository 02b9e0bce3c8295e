package chain_test

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/operate"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// A world is one run: the programs, and what the model knows about them.
type world struct {
	t    *testing.T
	site site
	rand *rand.Rand

	began     time.Time
	revisions bool
	producers []*producer
	consumers []*service
	messages  []*message
	broker    broker
	history   []string
	// pending holds the commands that end the pauses, paces and TTLs.
	pending map[*place][][]string

	effects atomic.Int64 // orders the handlers' effects
	mended  sync.Map     // the numbers of the faulty messages whose cause has ended
}

var quiet = slog.New(slog.DiscardHandler)

func newWorld(t *testing.T, s site) *world {
	t.Helper()
	w := &world{t: t, site: s, rand: level.Rand(t), began: time.Now(), pending: make(map[*place][][]string)}
	w.revisions = w.oneIn(3)
	t.Cleanup(func() {
		w.stopAll()
		for _, p := range w.places() {
			p.close()
		}
		if t.Failed() {
			t.Logf("revisions: %t; the last steps:\n%s", w.revisions, strings.Join(w.history[max(0, len(w.history)-40):], "\n"))
		}
	})
	north := w.newProducer("north", "")
	w.command(&north.place, "subscribers", "--enable")
	if w.oneIn(3) { // a tenant's database is a copy of a template
		north.close()
		w.command(&w.newProducer("south", "north").place, "migrate", "--new-identity")
	}
	for _, p := range w.producers {
		w.startRelay(p)
	}
	for _, name := range []string{"billing", "shipping"}[:oneOf(w, 1, 2)] {
		w.consumers = append(w.consumers, w.newService(name, name))
	}
	return w
}

func (w *world) oneIn(n int) bool { return w.rand.IntN(n) == 0 }

func oneOf[T any](w *world, list ...T) T { return list[w.rand.IntN(len(list))] }

func (w *world) log(format string, args ...any) {
	w.history = append(w.history, fmt.Sprintf("%4.0fs ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
}

// broken ends the run, because a rule does not hold.
func (w *world) broken(rule int, format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("rule %d: %s", rule, fmt.Sprintf(format, args...))
}

// A place is an outbox in a database of its own.
type place struct {
	w                *world
	database, prefix string
	opened           *outbox.Outbox
	// backup is the number of messages at the last backup, or nil.
	backup *int
}

func (w *world) places() (all []*place) {
	for _, p := range w.producers {
		all = append(all, &p.place)
	}
	for _, c := range w.consumers {
		all = append(all, &c.place)
	}
	return all
}

// box opens the outbox, unless it is open.
func (p *place) box() *outbox.Outbox {
	if p.opened == nil {
		db, err := p.w.site.open(p.database)
		check(p.w.t, err)
		db.SetMaxOpenConns(8)
		p.opened, err = outbox.New(db, p.w.site.dialect, outbox.Config{Prefix: p.prefix, Logger: quiet, Revisions: p.w.revisions && p.prefix == outbox.DefaultPrefix})
		check(p.w.t, err)
	}
	return p.opened
}

func (p *place) close() {
	if p.opened != nil {
		check(p.w.t, p.opened.DB().Close())
		p.opened = nil
	}
}

func (p *place) exec(statement string) {
	p.w.t.Helper()
	_, err := p.box().DB().ExecContext(p.w.t.Context(), statement)
	check(p.w.t, err)
}

func (p *place) dsn() string { return p.w.site.dsn(p.database) }

// enqueue commits a message.
func enqueue(w *world, box *outbox.Outbox, m outbox.Message) {
	w.t.Helper()
	check(w.t, box.InTx(w.t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := box.Enqueue(ctx, tx, m)
		return err
	}))
}

var program = cli.Program{TrimDSN: database.TrimDSN, Groups: []cli.Group{{Commands: []cli.Command{
	operate.Migrate, operate.Health, operate.Verify, operate.Requeue, operate.Discard, operate.Undo, operate.Replay, operate.CatchUp,
	operate.Pause, operate.Resume, operate.Pace, operate.Expire, operate.Subscribers, operate.Purge, operate.Erase, operate.Move,
	operate.ClosePosition, operate.Edit,
}}}}

// try runs a command on an outbox, and returns its exit code and its output. After a failure, that includes the errors.
func (w *world) try(p *place, args ...string) (code int, output string) {
	var stdout, stderr bytes.Buffer
	env := map[string]string{"OUTBOX_DSN": p.dsn()}
	process := &cli.Process{Stdin: strings.NewReader(""), Stdout: &stdout, Stderr: &stderr, Getenv: func(name string) string { return env[name] }}
	code = program.Run(w.t.Context(), process, append(args[:len(args):len(args)], "--prefix", p.prefix))
	if code == cli.ExitFailed || code == cli.ExitUsage {
		stdout.Write(stderr.Bytes())
	}
	return code, stdout.String()
}

// command is like try for a command that must succeed. It goes into the history.
func (w *world) command(p *place, args ...string) (output string) {
	w.t.Helper()
	code, output := w.try(p, args...)
	first, _, _ := strings.Cut(output, "\n")
	w.log("%s: %s: %.100s", p.database, strings.Join(args, " "), first)
	if code != 0 {
		w.t.Fatalf("%s exits with %d: %s", args[0], code, output)
	}
	return output
}

// A process runs in the background.
type process struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

func start(run func(context.Context) error) *process {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.err = run(ctx)
	}()
	return p
}

func (p *process) stop() {
	if p != nil {
		p.cancel()
		<-p.done
	}
}

// stopAll stops all programs.
func (w *world) stopAll() {
	for _, c := range w.consumers {
		c.stop(func(*instance) bool { return true })
	}
	for _, p := range w.producers {
		p.relay.stop()
	}
}

// offline calls do while no program runs and no database is open. Then it starts the relays and the consumers that ran.
func (w *world) offline(do func()) {
	var ran []*service
	for _, c := range w.consumers {
		if len(c.instances) > 0 {
			ran = append(ran, c)
		}
	}
	w.stopAll()
	for _, p := range w.places() {
		p.close()
	}
	do()
	for _, p := range w.producers {
		w.startRelay(p)
	}
	for _, c := range ran {
		c.rollOut()
	}
}
