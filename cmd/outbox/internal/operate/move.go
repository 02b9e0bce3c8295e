package operate

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/move"
)

// Move is the command outbox move.
var Move = cli.Command{
	Name: "move", Summary: "move an outbox to another database or engine",
	Keywords: "port transfer",
	Help: `
Carries all messages, revisions, inboxes, subscribers and the audit to an empty outbox
on any engine, and creates its tables if they are missing. It closes both sides to
writes, copies the rows, compares them and opens the target. The source stays closed
and says where the outbox went. Both users must own their tables and be allowed to
create triggers. Afterwards, give each subscriber the target's DSN.

Each consumer has an outbox of its own, which needs its own move. The dry run and
the move name those of the schema that stay behind, with their commands.

After an interruption, run the same command to resume, or add --cancel to open the
source again. A resumed move keeps its --name and --done. If the source is gone,
--abandon empties and opens the target.

The source refuses producers, unless you give --forward. Then the command carries their
messages over until that time is up. A message enqueued directly on the target can
overtake one that is not yet forwarded. See docs/switch/porting.md.

While it forwards, Check already fails on the source, so outbox enqueue and a
restarted service must use the target. Cancel delayed messages there too. If the
command stops, messages wait on the source until you resume, and the target's health
does not show them.`,
	Examples: `
  outbox move --from sqlite:orders.db --to sqlite:new.db --dry-run
  OUTBOX_TO_DSN=postgres://user@host/shop outbox move --done 72h --forward 30m`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Source flags", Names: "from schema prefix"},
		{Title: "Target flags", Names: "to to-schema to-prefix to-lanes"},
		{Title: "Move flags", Names: "dry-run done forward name wait"},
		{Title: "Recovery flags", Names: "cancel abandon renamed"},
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var r moveRun
		fs.Func("from", "the source's `DSN`, for example sqlite:orders.db; prefer OUTBOX_DSN, which the process list does not show", database.SetDSN(&r.from.DSN))
		fs.StringVar(&r.from.Schema, "schema", "", "the `name` of the source's schema; default: the session's")
		fs.StringVar(&r.from.Prefix, "prefix", "", "the `name` that the source's tables begin with; default: outbox")
		fs.Func("to", "the target's `DSN`, for example sqlite:new.db; prefer OUTBOX_TO_DSN", database.SetDSN(&r.to.DSN))
		fs.StringVar(&r.to.Schema, "to-schema", "", "the `name` of the target's schema; default: the session's")
		fs.StringVar(&r.to.Prefix, "to-prefix", "", "the `name` that the target's tables begin with; default: as on the source")
		fs.Func("to-lanes", "the `number` of lanes of a new target; default: 8, on SQLite 4", func(s string) (err error) {
			r.to.Lanes, err = database.ParseLanes(s)
			return err
		})
		fs.Func("done", "carry the done messages of this last `duration`, or 0 for none; default: all", func(s string) error {
			r.done = s
			r.cfg.Done = 0
			if s == "all" {
				return nil
			}
			d, err := time.ParseDuration(s)
			if err != nil || d < 0 {
				return errors.New("give all, 0 or a duration such as 72h")
			}
			r.cfg.Done = cmp.Or(d, -1)
			return nil
		})
		fs.DurationVar(&r.cfg.Forward, "forward", 0, "forward the source's producers for this `time` after the target opens; default: refuse them")
		fs.StringVar(&r.cfg.Name, "name", "", "the `text` that tells the source's users where it went; default: the target's engine, host and database")
		fs.DurationVar(&r.cfg.Wait, "wait", 0, "the `time` that one step waits for open transactions; default 1m")
		fs.BoolVar(&r.dryRun, "dry-run", false, "count the rows and check that they fit, without changing anything")
		fs.BoolVar(&r.cancel, "cancel", false, "call an unfinished move off: open the source and empty the target")
		fs.BoolVar(&r.abandon, "abandon", false, "empty and open the target of an unfinished move whose source is gone")
		fs.BoolVar(&r.cfg.Renamed, "renamed", false, "resume or cancel although a side was renamed or restored elsewhere; its original must be gone")
		fs.BoolVar(&r.asJSON, "json", false, "print a JSON object with the numbers, and left_behind")
		return r.run
	},
}

// moveRun holds the options of the move command.
type moveRun struct {
	from, to               database.Target
	cfg                    move.Config
	dryRun, cancel, asJSON bool
	abandon                bool
	done                   string // as it was given
	worked                 bool   // this run got past the checks
}

func (r *moveRun) run(ctx context.Context, p *cli.Process) error {
	r.to.DSN = cmp.Or(r.to.DSN, p.Getenv("OUTBOX_TO_DSN"))
	switch {
	case !r.abandon && r.from.DSN == "" && p.Getenv("OUTBOX_DSN") == "":
		return cli.Usagef("no source: set OUTBOX_DSN or give --from")
	case r.to.DSN == "":
		return cli.Usagef("no target: set OUTBOX_TO_DSN or give --to")
	case r.dryRun && r.cancel, r.abandon && (r.dryRun || r.cancel):
		return cli.Usagef("dry-run, cancel and abandon exclude each other")
	case r.abandon:
		return r.freeTarget(ctx, p)
	}
	from, err := r.from.Examine(ctx, p)
	if err != nil && r.cancel {
		return fmt.Errorf("source: %w; if it is gone for good, free the target with --abandon instead of --cancel", err)
	}
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	defer from.Close()
	to, done, err := r.openTarget(ctx)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	defer done()
	warnIfNotDurable(p, "source", from.Found)
	warnIfNotDurable(p, "target", to.Found)

	progress := moveProgress{p: p, line: p.Progress()}
	r.cfg.OnProgress = func(at move.Progress) {
		r.worked = r.worked || at.Stage != move.Checking
		progress.show(at)
	}
	var report move.Report
	switch {
	case r.cancel:
		err = move.Cancel(ctx, from.Outbox, to.Outbox, r.cfg)
	case r.dryRun:
		report, err = move.Plan(ctx, from.Outbox, to.Outbox, r.cfg)
	default:
		report, err = move.Run(ctx, from.Outbox, to.Outbox, r.cfg)
	}
	progress.line.Clear()
	if err != nil {
		return err
	}
	if r.cancel {
		return r.canceled(ctx, p, from, to)
	}
	if !r.dryRun {
		tellAboutRoutines(ctx, p, from.Outbox, to.Outbox)
	}
	return r.print(p, report, r.leftBehind(ctx, p, from, to))
}

// warnIfNotDurable warns if a crash of one side could undo the end of a move.
func warnIfNotDurable(p *cli.Process, side string, in dialect.Inspection) {
	if slices.ContainsFunc(in.Warnings, diagnose.IsNotDurable) {
		p.Tell("warning: the %s's commits are not durable at once, so its crash can undo the move's last steps: see docs/reference/engines/README.md#durability\n", side)
	}
}

// tellAboutRoutines says so if producers in other languages will find no routines on the target.
func tellAboutRoutines(ctx context.Context, p *cli.Process, from, to *outbox.Outbox) {
	_, had := sqlroutine.Of(engine.Of(from))
	if _, has := sqlroutine.Of(engine.Of(to)); had && !has {
		p.Tell("note: %s has no routines: producers that call them need the function in docs/produce/other-languages.md\n", to.Dialect().Name())
	}
	// The move has tried this already, and went on if it failed.
	_, warning := sqlroutine.Install(ctx, engine.Of(to), to.DB())
	if warning != "" {
		p.Tell("warning: on the target, %s\n", cli.Printable(warning))
	}
}

func (r *moveRun) freeTarget(ctx context.Context, p *cli.Process) error {
	r.from.Prefix = cmp.Or(r.from.Prefix, p.Getenv("OUTBOX_PREFIX"))
	to, done, err := r.openTarget(ctx)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	defer done()
	if err := move.Abandon(ctx, to.Outbox, r.cfg); err != nil {
		return err
	}
	return r.say(p, "abandoned", "the target is open and holds no unfinished copy; a source that still exists stays fenced until you cancel")
}

// canceled describes the state of source and target after a cancellation.
func (r *moveRun) canceled(ctx context.Context, p *cli.Process, from, to *database.Opened) error {
	text := "the source is open, and this target holds no copy of it; a copy on any other target stays until you cancel with that one"
	if now, err := from.Inspect(ctx); err == nil && len(now.Problems) > 0 {
		text = "this target holds no copy of the source, but the source is not ready: " + cli.Printable(now.Problems[0])
	}
	if err := to.Check(ctx); err != nil && strings.Contains(err.Error(), dialect.MovingHere) {
		p.Tell("the target waits for another source: cancel with that one, or use --abandon if it is gone\n")
	}
	return r.say(p, "canceled", text)
}

// say prints text. With --json it prints an object in which key is true.
func (r *moveRun) say(p *cli.Process, key, text string) error {
	if r.asJSON {
		return cli.WriteJSON(p.Stdout, map[string]bool{key: true})
	}
	_, err := fmt.Fprintln(p.Stdout, text)
	return err
}

// openTarget opens the target. The environment's schema and lanes apply only to the source.
func (r *moveRun) openTarget(ctx context.Context) (o *database.Opened, done func(), err error) {
	to := r.to
	to.Prefix = cmp.Or(to.Prefix, r.from.Prefix)
	e, err := database.EngineOf(to.DSN)
	if err != nil {
		return nil, nil, err
	}
	path, err := e.Path(to.DSN)
	if err != nil {
		return nil, nil, err
	}
	r.cfg.Name = cmp.Or(r.cfg.Name, placeName(e, path, to))
	remove := func() {}
	if _, err := os.Stat(path); path != "" && errors.Is(err, os.ErrNotExist) && (r.dryRun || r.cancel || r.abandon) {
		to.DSN, remove, err = e.Scratch() // opening the file would create it
		if err != nil {
			return nil, nil, err
		}
	}
	db, err := e.Open(to.DSN)
	if err != nil {
		remove()
		return nil, nil, cli.Usage(err)
	}
	done = func() {
		_ = db.Close()
		remove()
	}
	o, err = to.Bind(ctx, db, e)
	if err != nil && r.cancel { // the source must open even if the target is down
		o = &database.Opened{Engine: e}
		o.Outbox, err = outbox.New(db, e.Dialect(), outbox.Config{Schema: to.Schema, Prefix: to.Prefix, Lanes: to.Lanes})
	}
	if err != nil {
		done()
	}
	return o, done, err
}

var notInName = regexp.MustCompile(`[^\w .,:/\[\]-]`)

// placeName describes an outbox without its user, password and options.
func placeName(e database.Engine, path string, t database.Target) string {
	name := e.Name
	if path != "" {
		name += " " + filepath.Base(path)
	} else if u, err := e.URL(t.DSN); err == nil && u.Host != "" && !strings.Contains(u.RawQuery+u.Fragment, "@") && !notInName.MatchString(u.Host+e.DatabasePath(u)) {
		// If an @ follows the host, the host and path could be parts of a password.
		name += " " + u.Host + e.DatabasePath(u)
	}
	if t.Schema != "" {
		name += ", schema " + t.Schema
	}
	if t.Prefix != "" {
		name += ", prefix " + t.Prefix
	}
	name = notInName.ReplaceAllString(name, "_")
	return name[:min(len(name), move.MaxName)]
}

func (r *moveRun) print(p *cli.Process, report move.Report, behind []leftOutbox) error {
	if r.asJSON {
		return cli.WriteJSON(p.Stdout, struct {
			move.Report
			LeftBehind []leftOutbox `json:"left_behind"`
		}{report, behind})
	}
	row := func(name string, n int64) []string { return []string{name, strconv.FormatInt(n, 10)} }
	rows := [][]string{
		row("ready", report.Ready), row("scheduled", report.Scheduled), row("retry", report.Retry), row("held", report.Held),
		row("dead", report.Dead), row("done", report.Done), row("revisions", report.Revisions), row("inbox", report.Inbox),
		row("progress", report.Progress), row("audit", report.Audit), row("bytes", report.Bytes),
	}
	if report.Shelved+report.Controls > 0 {
		rows = append(rows, row("shelved", report.Shelved), row("controls", report.Controls))
	}
	if report.Forwarded > 0 {
		rows = append(rows, row("forwarded", report.Forwarded))
	}
	if report.Losses > 0 {
		rows = append(rows, row("losses", report.Losses))
		p.Tell("scheduled includes the notices of losses; see outbox status on the target\n")
	}
	if report.Subscribers > 0 {
		rows = append(rows, row("subscribers", report.Subscribers))
	}
	if report.Collided > 0 {
		p.Tell("forwarded messages that are dead because their id was already waiting: %d; see outbox parked on the target\n", report.Collided)
	}
	heading := "moved and compared; the target is open"
	if r.dryRun {
		heading = "would move to " + r.cfg.Name
	} else if !r.worked {
		heading = "nothing was copied or compared: an earlier run finished this move, with these counts"
	}
	if _, err := fmt.Fprintln(p.Stdout, heading); err != nil {
		return err
	}
	if err := cli.Table(p.Stdout, rows); err != nil {
		return err
	}
	if report.Subscribers > 0 {
		came := "came"
		if r.dryRun {
			came = "would come"
		}
		if _, err := fmt.Fprintf(p.Stdout, "\nThe subscribers %s along. After the move, give each the target's DSN and a login there.\n", came); err != nil {
			return err
		}
	}
	for _, left := range behind {
		if _, err := fmt.Fprint(p.Stdout, "\n", left.text()); err != nil {
			return err
		}
	}
	return nil
}
