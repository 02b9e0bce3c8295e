package scope

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/shopfile"
	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/internal/operators/selection"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// Job is what a command does with an outbox. [Scope.Run] applies it to one outbox or to a shop.
type Job struct {
	// Do may return a reply together with an error. In a shop, calls are concurrent.
	Do func(ctx context.Context, p *cli.Process, o *database.Opened) (Reply, error)
	// Fill takes the place of Do in a job that lists any number of messages. Its JSON is that of the list.
	Fill  func(ctx context.Context, p *cli.Process, o *database.Opened, l *List) (Reply, error)
	Needs need
	// Admit, if set, may refuse an outbox before its database is touched.
	Admit func(database.Engine, database.Target) error

	Changes  bool   // the job changes outboxes, so it needs consent for those that are not named
	Long     bool   // the job may take long, so the timeout covers only opening the outbox
	Position string // the name of a flag that is set and is valid only for a single outbox

	AsJSON bool
	// List holds the column headings of a job that lists rows, and may be empty. If List is nil, each
	// outbox of a shop gets one line, with the headings in Columns.
	List, Columns []string
	ByTime        bool // the first column of List is a time; the newest row goes first
	// End, if set, returns the text that follows the output, or an error that replaces it.
	End func([]Outcome) (string, error)
}

// need is what a job requires of an outbox.
type need int

// A job needs a ready outbox unless it asks for less.
const (
	needsReady  need = iota
	NeedsTables      // the tables must exist, but may have problems
	NeedsNothing
)

// Reply is the result of a job for one outbox.
type Reply struct {
	JSON any
	Rows [][]string // printed after the rows of a [List]
	Text string     // printed after the rows
	// Then, if set, returns the reply that replaces this one. It runs when Job.Do has returned for all outboxes,
	// without a timeout. An error of Job.Do comes without it.
	Then func() (Reply, error)

	// The remaining fields matter only in a shop.
	State     string   // default: ok
	Cells     []string // the values for Job.Columns; default: Text
	Weight    int      // outboxes are sorted by falling weight, then by condition
	Condition statusreport.Condition

	list *List
}

// Listed reports whether the reply has any rows or messages.
func (r Reply) Listed() bool { return len(r.Rows)+r.list.Len() > 0 }

// Outcome is a reply together with the outbox that it came from.
type Outcome struct {
	Reply
	name, engine string
	err          error
}

// Failed reports whether the job failed. A finding or a doubt is not a failure.
func (o Outcome) Failed() bool {
	return o.err != nil && !errors.Is(o.err, cli.ErrFinding) && !errors.Is(o.err, cli.ErrInconclusive)
}

// finish replaces the reply with that of its Then, if it has one.
func (o *Outcome) finish() {
	if o.Then == nil {
		return
	}
	o.Reply, o.err = o.Then()
	if o.err != nil {
		o.State = "failed"
	}
	o.State = cmp.Or(o.State, statusreport.OK)
}

// Run does the job and prints the result.
func (s *Scope) Run(ctx context.Context, p *cli.Process, j Job) error {
	if err := s.Resolve(p); err != nil {
		return err
	}
	if s.Timeout <= 0 {
		return cli.Usagef("timeout must be a duration above 0, for example 10s")
	}
	out := &output{w: p.Stdout, asJSON: j.AsJSON, shop: s.IsShop(), heading: j.List}
	defer out.stash.close()
	if j.Fill != nil {
		j.Do = j.filling(out)
	}
	if !s.IsShop() {
		return s.runOne(ctx, p, j, out)
	}
	pools := make(shopfile.Pools)
	defer pools.Close()
	members, err := s.members(ctx, p, pools)
	err = cmp.Or(err, s.Check(members, j))
	if err != nil {
		return err
	}
	all := make([]Outcome, len(members))
	line := new(cli.ProgressLine)
	if len(members) > screenRows {
		line = p.Progress()
	}
	var mu sync.Mutex
	done := 0
	statusreport.Each(poolsOf(members), func(i int, server *statusreport.Server) {
		m := members[i]
		r, err := s.visit(ctx, p, j, m, server)
		err = s.Place(m).AddressError(err)
		switch {
		case r.State != "":
		case err != nil && ctx.Err() != nil:
			r.State = "skipped"
		default:
			r.State = statusreport.Condition{Err: err}.State()
		}
		all[i] = Outcome{r, m.Name, m.Server.Engine.Name, err}
		mu.Lock()
		defer mu.Unlock()
		done++
		line.Show("%d of %s …", done, cli.Outboxes(len(all)))
	})
	line.Clear()
	statusreport.Each(poolsOf(members), func(i int, _ *statusreport.Server) { all[i].finish() })
	if !j.Changes {
		s.markTwins(members, all)
	}
	return j.printShop(ctx, out, all)
}

func (s *Scope) runOne(ctx context.Context, p *cli.Process, j Job, out *output) error {
	e, err := s.Engine(p)
	if err != nil {
		return err
	}
	if err := j.refuses(database.Server{DSN: s.DSN, Engine: e}, s.Target); err != nil {
		return s.Target.Place(e).AddressError(err)
	}
	o, err := s.Inspect(j.Needs.inspecting(ctx), p)
	if err != nil {
		return s.Target.Place(e).AddressError(err)
	}
	defer o.Close()
	if err := j.Needs.check(ctx, o); err != nil {
		return err
	}
	return j.report(ctx, p, o, out)
}

// RunOn does a job that has Fill for an outbox that is open, and prints the result.
func (j Job) RunOn(ctx context.Context, p *cli.Process, o *database.Opened) error {
	out := &output{w: p.Stdout, asJSON: j.AsJSON, heading: j.List}
	j.Do = j.filling(out)
	return j.report(ctx, p, o, out)
}

// report does the job for a single outbox, and prints the result.
func (j Job) report(ctx context.Context, p *cli.Process, o *database.Opened, out *output) error {
	r, err := j.do(ctx, p, o)
	if r.Then != nil {
		r, err = r.Then()
	}
	if err != nil && r.JSON == nil {
		return out.brokenOff(err)
	}
	all := []Outcome{{Reply: r}}
	return cmp.Or(j.print(ctx, out, r, all, all), err)
}

// visit does the job for one outbox of a shop.
func (s *Scope) visit(ctx context.Context, p *cli.Process, j Job, m Member, server *statusreport.Server) (Reply, error) {
	if errors.Is(m.Err, errNoSchema) && j.Changes && len(s.Names) == 0 { // a new shop has no tenants yet
		return Reply{State: statusreport.Warning, Text: m.Err.Error()}, nil
	}
	if err := cmp.Or(m.Err, context.Cause(ctx)); err != nil {
		return Reply{}, err
	}
	if err := j.refuses(m.Server, m.Tables); cli.IsUsage(err) {
		return Reply{State: "failed"}, err
	} else if err != nil {
		return Reply{}, err
	}
	o, err := statusreport.Ask(ctx, server, s.Timeout, func(ctx context.Context) (*database.Opened, error) {
		o, err := m.Tables.Bind(j.Needs.inspecting(ctx), m.Server.DB, m.Server.Engine)
		if err != nil {
			return nil, err
		}
		o.JoinShop(m.Name, s.Place(m).Flags)
		if s.passesOver(o, j) {
			return o, nil
		}
		return o, cmp.Or(s.once(o), j.Needs.check(ctx, o))
	})
	if err != nil {
		return Reply{}, err
	}
	own := *p
	own.Stderr = labeled{p.Stderr, cli.Printable(m.Name)}
	if s.passesOver(o, j) {
		note := cli.Escaped(o.Found.Problems[0])
		if j.List != nil {
			own.Tell("%s\n", note)
			return Reply{State: statusreport.Moved}, nil
		}
		return Reply{State: statusreport.Moved, Text: note, Condition: statusreport.Condition{Problems: o.Found.Problems}}, nil
	}
	if !j.Long {
		return statusreport.Ask(ctx, server, s.Timeout, func(ctx context.Context) (Reply, error) { return j.do(ctx, &own, o) })
	}
	defer time.AfterFunc(s.Timeout, func() { own.Tell("still working; an interrupt stops it and prints all results\n") }).Stop()
	r, err := j.do(ctx, &own, o)
	if err != nil && !errors.Is(err, cli.ErrInconclusive) {
		r.State = "failed"
	}
	return r, err
}

// do calls j.Do, and completes the commands that its error suggests. It also names a header that nearly matched.
func (j Job) do(ctx context.Context, p *cli.Process, o *database.Opened) (Reply, error) {
	ctx = selection.WatchHeaders(ctx)
	r, err := j.Do(ctx, p, o)
	if hint := selection.HeaderHint(ctx); hint != "" && err == nil {
		p.Tell("%s\n", hint)
	}
	return r, o.AddressError(err)
}

// refuses runs the checks that must come before connecting, because connecting creates an embedded database.
func (j Job) refuses(server database.Server, t database.Target) (err error) {
	if j.Admit != nil {
		err = j.Admit(server.Engine, t)
	}
	if err == nil && j.Needs != NeedsNothing {
		err = server.Exists()
	}
	return err
}

// inspecting returns the context for an outbox's inspection. A job that needs a ready outbox shows no warnings.
func (n need) inspecting(ctx context.Context) context.Context {
	if n == needsReady {
		return diagnose.WithoutAdvice(ctx)
	}
	return ctx
}

// check returns an error if o does not meet the requirement n.
func (n need) check(ctx context.Context, o *database.Opened) error {
	if n == needsReady && len(o.Problems(o.Found)) > 0 || n == NeedsTables && o.Found.Version == 0 {
		return o.Check(ctx)
	}
	return nil
}

// labeled is a writer that prefixes each write with a name.
type labeled struct {
	w    io.Writer
	name string
}

func (l labeled) Write(line []byte) (int, error) {
	_, err := fmt.Fprintf(l.w, "%s: %s", l.name, line)
	return len(line), err
}
