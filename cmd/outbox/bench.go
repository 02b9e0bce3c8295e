package main

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/bench"
	"github.com/outbox-suite/outbox/internal/secret"
)

var benchCommand = command{
	name: "bench", summary: "measure speed on your server, against handwritten SQL",
	help: `
Measures how fast messages are enqueued and drained on the server that --dsn names,
what that costs, and how it scales. Each figure is compared with plain handwritten
SQL, measured alternately in the same run. Only the ratio is meaningful. There are
baselines for PostgreSQL, MySQL, MariaDB and SQLite.

Commits must survive a crash. Otherwise bench names the setting and stops, unless
you give --not-durable. It always refuses a server that a relay would refuse.

It creates tables with random names and removes them, even when interrupted; a
second signal skips the cleanup. Keep the machine otherwise idle. Scale quick takes
30 to 60 minutes; full takes two to four hours and 10 GB of disk; tiny only checks
that everything works.

--report writes the results to a Markdown file of your choice, which it creates if
needed. It adds or replaces the engine's marked section and keeps the rest of the
file. --chart draws the results. Neither file contains the DSN.

Example:
  OUTBOX_DSN=postgres://user@host/test outbox bench --only '^(drain|enqueue)$'
  outbox bench --dsn sqlite:/tmp/try.db --report results.md --chart results.svg`,
	setup: func(fs *flag.FlagSet) action {
		var t target
		var b benchRun
		fs.StringVar(&t.dsn, "dsn", "", "the database, for example `sqlite:try.db`; prefer OUTBOX_DSN, which the process list does not show")
		only := fs.String("only", "", "only measures whose name matches this regular `expression`")
		scale := fs.String("scale", "quick", "`quick`, full or tiny: the size of each measurement")
		fs.IntVar(&b.options.Rounds, "rounds", 5, "the `number` of rounds per median")
		fs.Uint64Var(&b.options.Seed, "seed", 1, "the `number` that seeds payloads and keys")
		fs.BoolVar(&b.options.NotDurable, "not-durable", false, "run even if commits do not survive a crash")
		list := fs.Bool("list", false, "list the measures and exit")
		fs.BoolVar(&b.asJSON, "json", false, "print the report as a JSON object at the end")
		fs.StringVar(&b.report, "report", "", "write the results to this Markdown `file`")
		fs.StringVar(&b.chart, "chart", "", "draw the results into this SVG `file`")
		return func(ctx context.Context, p *process) error {
			var err error
			if b.options.Match, err = regexp.Compile(*only); err != nil {
				return usagef("only is not a regular expression: %w", err)
			}
			if b.options.Scale, err = bench.ScaleNamed(*scale); err != nil {
				return asUsage(err)
			}
			switch {
			case b.options.Rounds < 1:
				return usagef("rounds is %d: give a number above 0", b.options.Rounds)
			case b.options.Seed == 0:
				return usagef("seed is 0: give a number above 0")
			case b.report != "" && filepath.Ext(b.report) != ".md":
				return usagef("report: the name must end in .md")
			case b.chart != "" && filepath.Ext(b.chart) != ".svg":
				return usagef("chart: the name must end in .svg")
			}
			if *list {
				return listMeasures(p, b.options.Match, b.asJSON)
			}
			return b.run(ctx, p, t)
		}
	},
}

// benchRun holds the options of the bench command.
type benchRun struct {
	options       bench.Options
	asJSON        bool
	report, chart string
}

func listMeasures(p *process, match *regexp.Regexp, asJSON bool) error {
	type entry struct {
		Name   string `json:"name"`
		About  string `json:"about"`
		Target string `json:"target,omitempty"`
	}
	var entries []entry
	rows := [][]string{{"MEASURE", "ABOUT"}}
	for _, m := range bench.Measures() {
		if match.MatchString(m.Name) {
			entries = append(entries, entry{m.Name, m.About, m.Target})
			rows = append(rows, []string{m.Name, m.About})
		}
	}
	if asJSON {
		return writeJSON(p.stdout, entries)
	}
	return table(p.stdout, rows)
}

func (b *benchRun) run(ctx context.Context, p *process, t target) error {
	e, err := t.engine(p)
	if err != nil {
		return err
	}
	if _, err := e.path(t.dsn); err != nil {
		return err
	}
	known := false
	for _, m := range bench.Measures() {
		known = known || b.options.Match.MatchString(m.Name)
	}
	if !known {
		return usagef("no measure matches %q: --list names them", b.options.Match)
	}
	target, err := benchTarget(ctx, t.dsn)
	if err != nil {
		return err
	}
	// Check the output files before doing hours of work.
	if err := b.try(target.Baseline.Name); err != nil {
		return err
	}
	progress := p.progress()
	b.options.OnProgress = func(measure, how string) { progress.show("%s: %s", measure, how) }
	b.options.OnRow = func(r bench.Row) {
		progress.clear()
		if !b.asJSON {
			_ = showRow(p, r)
		}
	}
	restore := tuneCollector(p.getenv, 0, 0) // as the relay command does
	report, err := bench.Run(ctx, target, b.options)
	restore()
	progress.clear()
	if errors.Is(err, bench.ErrNotDurable) {
		return fmt.Errorf("%w; change the setting, or give --not-durable for less meaningful figures", err)
	}
	if err != nil {
		return err
	}
	if b.asJSON {
		err = writeJSON(p.stdout, report)
	} else {
		_, err = fmt.Fprintf(p.stdout, "\n%s: %d comparisons in %v (scale %s, %d rounds, seed %d)\n",
			printable(report.Server), len(report.Rows), report.Took.Round(time.Second), report.Scale, report.Rounds, report.Seed)
		for _, n := range report.Notes {
			_, _ = fmt.Fprintf(p.stdout, "note: %s\n", printable(n))
		}
	}
	if err := errors.Join(err, b.write(report)); err != nil {
		return err
	}
	var failed []error
	for _, f := range report.Failed {
		failed = append(failed, fmt.Errorf("%s: %s", f.Measure, f.Reason))
	}
	return errors.Join(failed...)
}

// try checks that the output files are writable, without changing them.
func (b *benchRun) try(engine string) error {
	if b.chart != "" {
		if err := writable(b.chart); err != nil {
			return usagef("chart: %w", err)
		}
	}
	if b.report == "" {
		return nil
	}
	if err := writable(b.report); err != nil {
		return usagef("report: %w", err)
	}
	text, err := b.document()
	if err != nil {
		return err
	}
	if _, err := bench.Splice(text, engine, ""); err != nil {
		return usagef("report: %w", err)
	}
	return nil
}

// document returns the current text of the report file, which need not exist.
func (b *benchRun) document() (string, error) {
	text, err := secret.ReadBytes(b.report, 16<<20)
	if errors.Is(err, fs.ErrNotExist) {
		return "# Performance\n", nil
	}
	return string(text), err
}

// writable checks that path can be written, without changing it.
func writable(path string) error {
	_, err := os.Stat(path)
	missing := errors.Is(err, fs.ErrNotExist)
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o666) //nolint:gosec // reports are not secret; the umask applies
	if err != nil {
		return err
	}
	if err := f.Close(); err != nil || !missing {
		return err
	}
	return os.Remove(path)
}

// write writes the chart and the report.
func (b *benchRun) write(report bench.Report) error {
	if b.chart != "" {
		var drawing strings.Builder
		if err := report.WriteSVG(&drawing); err != nil {
			return err
		}
		if err := os.WriteFile(b.chart, []byte(drawing.String()), 0o666); err != nil { //nolint:gosec // as above
			return err
		}
	}
	if b.report == "" {
		return nil
	}
	link := ""
	if b.chart != "" {
		link = b.chart
		if beside, err := filepath.Rel(filepath.Dir(b.report), b.chart); err == nil {
			link = filepath.ToSlash(beside)
		}
	}
	var section strings.Builder
	if err := report.WriteMarkdown(&section, link); err != nil {
		return err
	}
	text, err := b.document() // reread: it may have changed during the run
	if err != nil {
		return err
	}
	if text, err = bench.Splice(text, report.Engine, section.String()); err != nil {
		return err
	}
	return os.WriteFile(b.report, []byte(text), 0o666) //nolint:gosec // as above
}

// showRow prints a comparison as soon as it is known.
func showRow(p *process, r bench.Row) error {
	text := fmt.Sprintf("%-14s  %-44s  %9s %s", r.Measure, r.Case, r.Ours, r.Unit)
	if r.Ratio != nil {
		text += fmt.Sprintf("; %s (%s) × %s (%s)", r.Ratio, r.Ratio.Range(), r.Against, r.Baseline)
	}
	_, err := fmt.Fprintln(p.stdout, text)
	return err
}

// benchTarget returns the target for a DSN, with its engine's baseline.
func benchTarget(ctx context.Context, dsn string) (bench.Target, error) {
	d, db, err := reopen(dsn)
	if err != nil {
		return bench.Target{}, asUsage(err)
	}
	defer db.Close() //nolint:errcheck // nothing is written
	baseline, err := baselineOf(ctx, d.Name(), db)
	if err != nil {
		return bench.Target{}, err
	}
	return bench.Target{
		Dialect: d, Baseline: baseline,
		Open: func(context.Context) (*sql.DB, error) {
			_, db, err := reopen(dsn)
			return db, err
		},
		Process: relayProcess(dsn),
	}, nil
}

// relayProcess starts this program as a relay that discards messages. It passes the DSN in the
// environment, to keep it out of the process list.
func relayProcess(dsn string) func(ctx context.Context, prefix string, lanes int) (bench.Process, error) {
	return func(ctx context.Context, prefix string, lanes int) (bench.Process, error) {
		program, err := os.Executable()
		if err != nil {
			return bench.Process{}, err
		}
		ctx, cancel := context.WithCancel(ctx)
		c := exec.CommandContext(ctx, program, "relay", "--publish", "discard:", "--prefix", prefix, "--lanes", strconv.Itoa(lanes), //nolint:gosec // it is this program
			"--batch", "1000", "--retention", "0", "--poll-max", bench.PollMax.String(), "--log-level", "debug")
		c.Env = append(os.Environ(), "OUTBOX_DSN="+dsn)
		polled := make(chan struct{})
		said := relayLog{polled: polled}
		c.Stderr = &said
		c.Cancel = func() error { return c.Process.Signal(os.Interrupt) }
		c.WaitDelay = 10 * time.Second
		if err := c.Start(); err != nil {
			cancel()
			return bench.Process{}, err
		}
		ended := make(chan error, 1)
		go func() {
			_ = c.Wait()
			if ctx.Err() == nil { // we did not stop it
				ended <- fmt.Errorf("a relay's process ended by itself (%v): %s", c.ProcessState, said.last)
			}
			close(ended)
		}()
		return bench.Process{Polled: polled, Ended: ended, Stop: func() {
			cancel()
			for range ended {
			}
		}}, nil
	}
}

// relayLog watches a relay's debug log, which has a few lines per batch.
type relayLog struct {
	polled chan<- struct{} // closed and set to nil at the first poll
	last   []byte          // the tail of the log
}

// Write implements [io.Writer].
func (l *relayLog) Write(p []byte) (int, error) {
	const enough = 4 << 10
	l.last = append(l.last, p...)
	if l.polled != nil && bytes.Contains(l.last, []byte("msg=polled")) {
		close(l.polled)
		l.polled = nil
	}
	if over := len(l.last) - enough; over > 0 {
		l.last = append(l.last[:0], l.last[over:]...)
	}
	return len(p), nil
}
