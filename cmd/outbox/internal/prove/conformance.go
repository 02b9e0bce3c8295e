// Package prove has the commands that test and measure a server: conformance, bench and demo.
package prove

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// Conformance is the command outbox conformance.
var Conformance = cli.Command{
	Name: "conformance", Summary: "test the delivery guarantees on your database server",
	Keywords: "test verify",
	Help: `
Runs the conformance suite, which tests every promise of the outbox on the server that
--dsn names. It kills relays, cuts connections and makes brokers misbehave. Each
scenario creates and removes its own randomly named tables, and touches no others. A
missing --schema is created and stays. The user must be allowed to create, alter,
index, read, write and drop tables, and to open about 20 connections for each parallel
scenario. A run keeps the server busy, for under five minutes if it is idle and nearby.
When interrupted, it removes its tables and writes a partial --report; a second signal
skips that.

To cut connections, it puts a proxy on 127.0.0.1 in front of the server. If it cannot
log in through the proxy, it warns and skips those scenarios. So give it a host and a
port, not a Unix socket, and on Oracle turn off the check of the certificate's name.
If the user may not create routines, it skips the Routine/ scenarios.

It first names any setting that relays refuse or warn of. It prints a line as each
scenario ends. Without a terminal, it also says what is running after 30 silent
seconds. It ends with a line for each guarantee: held, held in part, broken, not
tried or not applicable. The reports have the same verdicts, and all show the server's
durability settings. A gap is something that you could have tried with this command,
and its line says how. Then a sentence says whether you can approve the database.
After a complete run without failures, one more line lists what the command never
tries, such as a crash or a restore. A guarantee that covers those holds only in part.

--soak runs only the soak test, for the given time: all faults at once, from one seed.
The soak takes half an hour with --scenario '^Soak/', and 20 seconds in a full run.

It exits with 3 when a promise is broken. Each failure shows the promise, what
happened instead, and the command to repeat it. --report writes a file that you can
attach to a ticket; it has no password, but errors in it may name the host and user.

A slow server breaks no promise. A scenario that reaches --timeout or loses its
connection is inconclusive. The command then exits with 4, unless another one failed.
It also exits with 4 if every scenario was skipped. It exits with 1 if it cannot
connect or create tables, or if relays would refuse the server.`,
	Examples: `
  OUTBOX_DSN=postgres://user@host/test outbox conformance --short
  outbox conformance --dsn sqlite:/tmp/try.db --scenario '^Relay/'
  outbox conformance --soak 10m --report soak.md`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Scenario flags", Names: "short scenario list soak seed move-to"},
		{Title: "Load and time limit flags", Names: "parallel patience timeout"},
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var t database.Target
		var c conformanceRun
		fs.StringVar(&t.DSN, "dsn", "", "the database's `DSN`, for example sqlite:try.db; prefer OUTBOX_DSN, which the process list does not show")
		fs.StringVar(&t.Schema, "schema", "", "the `name` of the schema for the tables; default: the session's")
		fs.Func("move-to", "the `DSN` of a second database for the Move scenarios, for example sqlite:new.db; prefer OUTBOX_TO_DSN", database.SetDSN(&c.moveTo))
		scenario := fs.String("scenario", "", "only scenarios whose name matches this regular `expression`")
		fs.Uint64Var(&c.seed, "seed", 0, "the `number` that seeds all random choices; default: OUTBOX_SEED, or a random one")
		fs.BoolVar(&c.short, "short", false, "use small loads, for a quicker run")
		fs.DurationVar(&c.soak, "soak", 0, "run only the soak test, for this `time`")
		fs.DurationVar(&c.patience, "patience", 0, "the `time` that a scenario may stand still on a working server before it fails; default 1m")
		fs.DurationVar(&c.timeout, "timeout", 0, "the `time` after which a scenario is inconclusive, not counting --soak; raise it for a slow server; default 10m, or ten times a longer --patience")
		fs.IntVar(&c.parallel, "parallel", 0, "the `number` of scenarios that run at a time; default 4, and 1 for a file")
		list := fs.Bool("list", false, "list the scenarios and their promises, and exit")
		fs.BoolVar(&c.asJSON, "json", false, "print the report as a JSON object at the end, with times in nanoseconds; progress goes to standard error")
		cli.ListFlag(fs, "report", "write the report to this `file`, as Markdown (.md) or JSON (.json); may be repeated", func(path string) error {
			if ending := filepath.Ext(path); ending != ".md" && ending != ".json" {
				return errors.New("the name must end in .md or .json")
			}
			c.reports = append(c.reports, path)
			return nil
		})
		return func(ctx context.Context, p *cli.Process) error {
			var err error
			c.match, err = regexp.Compile(*scenario)
			if err != nil {
				return cli.Usagef("scenario is not a regular expression: %w", err)
			}
			switch {
			case c.soak < 0 || c.patience < 0 || c.timeout < 0 || c.parallel < 0:
				return cli.Usagef("soak, patience, timeout and parallel must be 0 or more")
			case c.soak > 0 && *scenario != "":
				return cli.Usagef("soak and scenario exclude each other: --soak runs the soak and nothing else")
			case c.soak > 0:
				c.match = regexp.MustCompile("^Soak/")
			case onlySoaks(c.match):
				c.soak = conformance.DefaultSoak
			}
			if *list {
				return listScenarios(p, c.match, c.asJSON)
			}
			return conform(ctx, p, t, c)
		}
	},
}

// conformanceRun holds the options of the conformance command.
type conformanceRun struct {
	match          *regexp.Regexp
	seed           uint64
	short, asJSON  bool
	soak, patience time.Duration
	timeout        time.Duration
	parallel       int
	reports        []string
	moveTo         string
}

// onlySoaks reports whether match selects only soak scenarios.
func onlySoaks(match *regexp.Regexp) bool {
	soaks := 0
	for _, s := range conformance.Scenarios() {
		if match.MatchString(s.Name) {
			if !s.Soak {
				return false
			}
			soaks++
		}
	}
	return soaks > 0
}

// rerun returns a function that formats the command to repeat one scenario. That command takes the DSN from OUTBOX_DSN.
// If this run used --dsn, the command begins with a placeholder for the variable.
func (c conformanceRun) rerun(t database.Target, getenv func(string) string) func(scenario string, seed uint64) string {
	return func(scenario string, seed uint64) string {
		var b strings.Builder
		if t.DSN != getenv("OUTBOX_DSN") {
			b.WriteString("OUTBOX_DSN=… ")
		}
		if c.moveTo != "" {
			b.WriteString("OUTBOX_TO_DSN=… ")
		}
		fmt.Fprintf(&b, "outbox conformance --seed %d", seed)
		if c.short {
			b.WriteString(" --short")
		}
		if t.Schema != "" {
			fmt.Fprintf(&b, " --schema %s", shell.Quote(t.Schema))
		}
		if c.patience > 0 {
			fmt.Fprintf(&b, " --patience %v", c.patience)
		}
		if c.timeout > 10*time.Minute { // a short timeout would end the rerun too
			fmt.Fprintf(&b, " --timeout %v", c.timeout)
		}
		if c.soak > 0 {
			fmt.Fprintf(&b, " --soak %v", c.soak)
			return b.String()
		}
		fmt.Fprintf(&b, " --scenario %s", shell.Quote("^"+regexp.QuoteMeta(scenario)+"$"))
		return b.String()
	}
}

func listScenarios(p *cli.Process, match *regexp.Regexp, asJSON bool) error {
	type entry struct {
		Name    string             `json:"name"`
		Promise string             `json:"promise"`
		Needs   []conformance.Need `json:"needs,omitempty"`
	}
	var entries []entry
	rows := [][]string{{"SCENARIO", "PROMISE"}}
	for _, s := range conformance.Scenarios() {
		if match.MatchString(s.Name) {
			entries = append(entries, entry{s.Name, s.Promise, s.Needs})
			rows = append(rows, []string{s.Name, s.Promise})
		}
	}
	if asJSON {
		return cli.WriteJSON(p.Stdout, entries)
	}
	return cli.Table(p.Stdout, rows)
}

func conform(ctx context.Context, p *cli.Process, t database.Target, c conformanceRun) error {
	e, err := t.Engine(p)
	if err != nil {
		return err
	}
	// Remove the tables even if the reader of our output goes away.
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer cli.IgnoreBrokenPipe()()
	var names []string
	for _, s := range conformance.Scenarios() {
		if c.match.MatchString(s.Name) {
			names = append(names, s.Name)
		}
	}
	if len(names) == 0 {
		return cli.Usagef("no scenario matches %q: --list names them", c.match)
	}
	for _, path := range c.reports { // fail before the long run
		if err := writable(path); err != nil {
			return cli.Usagef("report: %w", err)
		}
	}
	target := conformance.Target{
		Dialect: e.Dialect(), Schema: t.Schema, Seed: c.seed, Short: c.short, Soak: c.soak,
		Patience: c.patience, Timeout: c.timeout,
		Open:   func(context.Context) (*sql.DB, error) { return e.OpenUnbounded(t.DSN) },
		Source: t.DSN,
	}
	if dsn := cmp.Or(c.moveTo, p.Getenv("OUTBOX_TO_DSN")); dsn != "" {
		to, err := database.EngineOf(dsn)
		if err != nil {
			return fmt.Errorf("move-to: %w", err)
		}
		target.MoveTo = &conformance.Target{
			Dialect: to.Dialect(), Source: dsn,
			Open: func(context.Context) (*sql.DB, error) { return to.OpenUnbounded(dsn) },
		}
		if to.File != nil {
			c.parallel = cmp.Or(c.parallel, 1)
		}
	}
	opts := conformance.Options{Match: c.match, Parallel: c.parallel, Rerun: c.rerun(t, p.Getenv)}
	if e.File != nil && opts.Parallel == 0 {
		opts.Parallel = 1 // writers to one database file would only wait for each other
	}
	printer := newSuitePrinter(p, names, c.asJSON)
	opts.OnWarning, opts.OnStart, opts.OnProgress = printer.warn, printer.start, printer.progress
	opts.OnResult = func(r conformance.Result) {
		if err := printer.result(advised(r, opts.Parallel)); err != nil && !c.asJSON {
			stop(fmt.Errorf("%w: %w", cli.ErrClosed, err))
		}
	}
	report, err := check(ctx, e, target, opts)
	printer.close()
	for i, r := range report.Results {
		report.Results[i] = advised(r, opts.Parallel)
	}
	shown := conformance.Summarize(target, report, suiteFor(report.Server)) // for people; the JSON has the report itself
	if err != nil {
		if ctx.Err() != nil && report.Chosen > 0 { // it was interrupted
			p.Tell("ended early, with %d of %d scenarios done (seed %d)\n", len(report.Results), report.Chosen, report.Seed)
			// The error is the last thing that the command prints.
			err = errors.Join(err, writeReports(c.reports, report, shown), errors.New(shown.Conclusion))
		}
		return err
	}
	if c.asJSON {
		err = cli.WriteJSON(p.Stdout, report)
		p.Tell("%s\n", shown.Conclusion)
	} else {
		_, err = fmt.Fprint(p.Stdout, summary(report, shown))
	}
	n := report.Counts()
	err = errors.Join(err, writeReports(c.reports, report, shown))
	switch {
	case err != nil:
		return err
	case n[conformance.Failed] > 0:
		return cli.ErrFinding // already printed
	case n[conformance.Inconclusive] > 0, n[conformance.Passed] == 0:
		return cli.ErrInconclusive
	default:
		return nil
	}
}

// check is [conformance.Check] with a proxy before the server. If none can work, it warns and goes on.
func check(ctx context.Context, e database.Engine, target conformance.Target, opts conformance.Options) (conformance.Report, error) {
	if e.File != nil {
		return conformance.Check(ctx, target, opts)
	}
	address, err := dialed(ctx, e, target.Source)
	if err != nil {
		return conformance.Report{}, fmt.Errorf("connect: %w", err)
	}
	var warnings []string
	target.Network, err = network(ctx, e, target.Source, address)
	if err != nil && ctx.Err() == nil {
		warnings = []string{"the suite cannot cut connections: " + err.Error()}
		opts.OnWarning(warnings[0])
	}
	report, err := conformance.Check(ctx, target, opts)
	report.Warnings = slices.Concat(warnings, report.Warnings)
	return report, err
}

// writeReports overwrites each file with report as JSON, or with shown as Markdown.
func writeReports(paths []string, report conformance.Report, shown conformance.Summary) error {
	var errs []error
	for _, path := range paths {
		var b bytes.Buffer
		var err error
		if filepath.Ext(path) == ".json" {
			err = cli.WriteJSON(&b, report)
		} else {
			b.WriteString(shown.Markdown)
		}
		if err == nil {
			err = os.WriteFile(path, b.Bytes(), 0o666) //nolint:gosec // reports are not secret; the umask applies
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
