package growth

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/commands"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// cost is what one run of a command took. reads are rows, or pages on SQLite. memory is the peak of the live heap.
type cost struct{ reads, statements, memory int64 }

func (c cost) String() string {
	return fmt.Sprintf("%7d reads %5d statements %5d KiB", c.reads, c.statements, c.memory>>10)
}

// A meter measures one run of a command. The heap is the process's, so only one runs at a time.
type meter struct {
	t      *testing.T
	engine engine
	polls  bool  // only its commits count as statements
	idle   int64 // the live heap before the command

	mu             sync.Mutex
	cost           cost
	events, writes int64
}

var running *meter

// metered, before a DSN, makes the command's pool report to the running meter.
const metered = "metered+"

var program = func() *cli.Program {
	for _, name := range []string{"postgres", "mysql", "sqlite"} {
		e, _ := database.EngineNamed(name)
		if e.File == nil {
			database.AddServer(metered+name, e.Dialect(), func(dsn string) (*sql.DB, error) { return running.open(e, strings.TrimPrefix(dsn, metered)) })
		} else {
			database.AddEmbedded(metered+name, e.Dialect(), func(path string) (*sql.DB, error) { return running.open(e, name+":"+path) })
		}
	}
	return commands.Program()
}()

func (m *meter) open(e database.Engine, dsn string) (*sql.DB, error) {
	db, err := e.Open(dsn)
	if err != nil {
		return nil, err
	}
	m.t.Cleanup(func() { _ = db.Close() })
	return sqlhook.Open(db, sqlhook.Hooks{
		After: func(s sqlhook.Statement, err error) error {
			m.countStatement(s)
			return err
		},
		Close: m.countReads,
	}), nil
}

func (m *meter) countStatement(s sqlhook.Statement) {
	m.count(&m.events)
	// How often a relay or a receiver polls depends on the machine. In SQLite, a further row of a prepared statement costs no round trip.
	if m.polls && s.Kind != "commit" || m.engine.dsn == "" && s.Prepared && s.InTx {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cost.statements++
}

func (m *meter) countReads(conn *sql.Conn) {
	if m.engine.sessionReads == nil {
		return
	}
	// A session that a stop has cut cannot answer. [site.run] fails if none does.
	n, _ := m.engine.sessionReads(context.Background(), conn)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cost.reads += n
}

// Write counts a write to standard output. A command that holds a whole list still has it at its first write.
func (m *meter) Write(p []byte) (int, error) {
	m.count(&m.writes)
	return len(p), nil
}

// count adds an event, and weighs the heap at events 1, 2, 3, 4, 6, 8, 12 and so on.
func (m *meter) count(events *int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	*events++
	if odd := *events / (*events & -*events); odd <= 3 {
		m.cost.memory = max(m.cost.memory, liveHeap()-m.idle)
	}
}

// liveHeap leaves out what other goroutines allocate during the collection, which keeps all of that.
func liveHeap() int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	runtime.GC()
	runtime.ReadMemStats(&after)
	return int64(after.HeapAlloc - (after.TotalAlloc - before.TotalAlloc))
}

// A site is one database, in which each step leaves its changes for the next.
type site struct {
	t      *testing.T
	engine engine
	stats  statistics
	size   int
	dsn    string
	db     *sql.DB
	// output is the file with the last command's standard output.
	output string
}

func newSite(t *testing.T, e engine, stats statistics, size int) *site {
	s := &site{t: t, engine: e, stats: stats, size: size, dsn: e.create(t), output: filepath.Join(t.TempDir(), "output")}
	s.db = open(t, s.dsn)
	for _, prefix := range outboxes {
		s.run(step{line: "migrate --prefix " + prefix})
	}
	each(t, s.db, e.freeze, tables()...)
	if stats == stale {
		s.run(step{line: "enqueue", input: text(`{"topic":"first","type":"t"} {"topic":"first","type":"t","available_in":"9h"}`)})
		s.run(step{line: "relay --publish discard: --until-empty"})
		each(t, s.db, e.analyze, tables()...)
		s.run(step{line: "discard --state any --all"}) // after a purge, verify would doubt its counts
	}
	return s
}

// expand replaces the variables of a step's texts.
func (s *site) expand(text string) string {
	return strings.NewReplacer("$N/2", strconv.Itoa(s.size/2), "$N", strconv.Itoa(s.size), "$DSN", metered+s.dsn).Replace(text)
}

func (s *site) databaseReads() int64 {
	if s.engine.databaseReads == nil {
		return 0
	}
	return s.engine.databaseReads(s.t, s.db)
}

// run takes a step, checks that the command did its job, and returns its cost.
func (s *site) run(step step) cost {
	t := s.t
	var input string
	if step.input != nil {
		input = step.input(s)
	}
	if s.stats == fresh && step.analyze {
		each(t, s.db, s.engine.analyze, tables()...)
	}
	output, err := os.Create(s.output)
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	earlier := s.databaseReads()
	liveHeap() // what a sync.Pool holds outlasts one collection
	m := &meter{t: t, engine: s.engine, polls: step.command() == "relay" || step.command() == "receive", idle: liveHeap()}
	running = m

	var log cmdtest.Buffer
	said := func() string { return cmdtest.ReadFile(t, s.output) + log.String() }
	env := map[string]string{"OUTBOX_DSN": metered + s.dsn}
	p := &cli.Process{Stdin: strings.NewReader(input), Stdout: io.MultiWriter(m, output), Stderr: &log, Getenv: func(name string) string { return env[name] }}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan int, 1)
	go func() { ended <- program.Run(ctx, p, strings.Fields(s.expand(step.line))) }()
	if step.visit != nil {
		var found string
		await.True(t, "the command to listen", func() bool {
			found = address.FindString(said())
			return found != "" || len(ended) > 0
		})
		if found != "" {
			step.visit(t, "http://"+found)
		}
		stop()
	}
	code := <-ended
	runtime.KeepAlive(input)

	m.cost.reads += s.databaseReads() - earlier
	if code != step.code || !regexp.MustCompile(s.expand(step.says)).MatchString(said()) {
		t.Fatalf("%s: exit code %d, want %d and %q in:\n%.2000s", step.line, code, step.code, s.expand(step.says), said())
	}
	if n := strings.Count(said(), step.lists); step.lists != "" && n != s.size {
		t.Fatalf("%s: lists %d messages, want %d", step.line, n, s.size)
	}
	if m.events == 0 || m.cost.reads == 0 && step.need == linear && step.input == nil {
		t.Fatalf("%s: the meter saw only %v", step.line, m.cost)
	}
	return m.cost
}

var address = regexp.MustCompile(`127\.0\.0\.1:[1-9]\d*`)
