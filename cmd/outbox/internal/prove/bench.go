package prove

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/serve"
	"github.com/outbox-suite/outbox/internal/harness/bench"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// Bench is the command outbox bench.
var Bench = cli.Command{
	Name: "bench", Summary: "benchmark your database server, against handwritten SQL",
	Keywords: "benchmark performance",
	Help: `
Measures how fast messages are enqueued and drained on the server that --dsn names,
what that costs, and how it scales. Each figure is compared with plain handwritten
SQL, measured alternately in the same run. Only the ratio is meaningful. An engine
that is not built in has no such SQL, and is measured alone.

Commits must survive a crash. Otherwise bench names the setting and stops, unless
you give --not-durable. It always refuses a server that a relay would refuse.

It creates tables with random names and removes them, even when interrupted; a
second signal skips the cleanup. Keep the machine otherwise idle. Scale quick takes
30 to 60 minutes; full takes two to four hours and 10 GB of disk; tiny only checks
that everything works.

--report writes the results to a Markdown file of your choice, which it creates if
needed. It adds or replaces the engine's marked section and keeps the rest of the
file. --chart draws the results. Neither file contains the DSN.`,
	Examples: `
  OUTBOX_DSN=postgres://user@host/test outbox bench --only '^(drain|enqueue)$'
  outbox bench --dsn sqlite:/tmp/try.db --report results.md --chart results.svg`,
	FlagGroups: []cli.FlagGroup{{Title: "Benchmark flags", Names: "scale only list rounds seed not-durable"}},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var t database.Target
		var b benchRun
		fs.StringVar(&t.DSN, "dsn", "", "the database's `DSN`, for example sqlite:try.db; prefer OUTBOX_DSN, which the process list does not show")
		only := fs.String("only", "", "only measures whose name matches this regular `expression`")
		scale := fs.String("scale", "quick", "the `size` of each measurement: quick, full or tiny")
		fs.IntVar(&b.options.Rounds, "rounds", 5, "the `number` of rounds per median")
		fs.Uint64Var(&b.options.Seed, "seed", 1, "the `number` that seeds payloads and keys")
		fs.BoolVar(&b.options.NotDurable, "not-durable", false, "run even if commits do not survive a crash")
		list := fs.Bool("list", false, "list the measures and exit")
		fs.BoolVar(&b.asJSON, "json", false, "print the report as a JSON object at the end")
		fs.StringVar(&b.report, "report", "", "write the results to this Markdown `file`")
		fs.StringVar(&b.chart, "chart", "", "draw the results into this SVG `file`")
		return func(ctx context.Context, p *cli.Process) error {
			var err error
			b.options.Match, err = regexp.Compile(*only)
			if err != nil {
				return cli.Usagef("only is not a regular expression: %w", err)
			}
			b.options.Scale, err = bench.ScaleNamed(*scale)
			if err != nil {
				return cli.Usage(err)
			}
			switch {
			case b.options.Rounds < 1:
				return cli.Usagef("rounds is %d: give a number above 0", b.options.Rounds)
			case b.options.Seed == 0:
				return cli.Usagef("seed is 0: give a number above 0")
			case b.report != "" && filepath.Ext(b.report) != ".md":
				return cli.Usagef("report: the name must end in .md")
			case b.chart != "" && filepath.Ext(b.chart) != ".svg":
				return cli.Usagef("chart: the name must end in .svg")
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

func listMeasures(p *cli.Process, match *regexp.Regexp, asJSON bool) error {
	type entry struct {
		Name   string `json:"name"`
		About  string `json:"about"`
		Target string `json:"target"` // always empty; programs may still read it
	}
	var entries []entry
	rows := [][]string{{"MEASURE", "ABOUT"}}
	for _, m := range bench.Measures() {
		if match.MatchString(m.Name) {
			entries = append(entries, entry{Name: m.Name, About: m.About})
			rows = append(rows, []string{m.Name, m.About})
		}
	}
	if asJSON {
		return cli.WriteJSON(p.Stdout, entries)
	}
	return cli.Table(p.Stdout, rows)
}

func (b *benchRun) run(ctx context.Context, p *cli.Process, t database.Target) error {
	e, err := t.Engine(p)
	if err != nil {
		return err
	}
	if _, err := e.Path(t.DSN); err != nil {
		return err
	}
	known := false
	for _, m := range bench.Measures() {
		known = known || b.options.Match.MatchString(m.Name)
	}
	if !known {
		return cli.Usagef("no measure matches %q: --list names them", b.options.Match)
	}
	target, err := BenchTarget(ctx, t.DSN)
	if err != nil {
		return err
	}
	// Check the output files before doing hours of work.
	if err := b.try(target.Baseline.Name); err != nil {
		return err
	}
	progress := p.Progress()
	b.options.OnProgress = func(measure, how string) { progress.Show("%s: %s", measure, how) }
	b.options.OnRow = func(r bench.Row) {
		progress.Clear()
		if !b.asJSON {
			_ = showRow(p, r)
		}
	}
	restore := serve.TuneCollector(p.Getenv, 0, 0) // as the relay command does
	report, err := bench.Run(ctx, target, b.options)
	restore()
	progress.Clear()
	if errors.Is(err, bench.ErrNotDurable) {
		return fmt.Errorf("%w; change the setting, or give --not-durable for less meaningful figures", err)
	}
	if err != nil {
		return err
	}
	if b.asJSON {
		err = cli.WriteJSON(p.Stdout, report)
	} else {
		_, err = fmt.Fprintf(p.Stdout, "\n%s: %d comparisons in %v (scale %s, %d rounds, seed %d)\n",
			cli.Printable(report.Server), len(report.Rows), report.Took.Round(time.Second), report.Scale, report.Rounds, report.Seed)
		for _, n := range report.Notes {
			_, _ = fmt.Fprintf(p.Stdout, "note: %s\n", cli.Printable(n))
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
			return cli.Usagef("chart: %w", err)
		}
	}
	if b.report == "" {
		return nil
	}
	if err := writable(b.report); err != nil {
		return cli.Usagef("report: %w", err)
	}
	text, err := b.document()
	if err != nil {
		return err
	}
	if _, err := bench.Splice(text, engine, ""); err != nil {
		return cli.Usagef("report: %w", err)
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
	text, err = bench.Splice(text, report.Engine, section.String())
	if err != nil {
		return err
	}
	return os.WriteFile(b.report, []byte(text), 0o666) //nolint:gosec // as above
}

// showRow prints a comparison as soon as it is known.
func showRow(p *cli.Process, r bench.Row) error {
	text := fmt.Sprintf("%-14s  %-44s  %9s %s", r.Measure, r.Case, r.Ours, r.Unit)
	if r.Ratio != nil {
		text += fmt.Sprintf("; %s (%s) × %s (%s)", r.Ratio, r.Ratio.Range(), r.Against, r.Baseline)
	}
	_, err := fmt.Fprintln(p.Stdout, text)
	return err
}
