package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/survey"
)

// job is what a command does with an outbox. [scope.run] applies it to one outbox or to a shop.
type job struct {
	// do may return a reply together with an error. In a shop, calls are concurrent.
	do    func(ctx context.Context, p *process, o *opened) (reply, error)
	needs need
	// admit, if set, may refuse an outbox before its database is touched.
	admit func(engine, target) error

	changes  bool   // it needs consent to reach outboxes that are not named
	long     bool   // the timeout covers only the opening
	position string // a given flag that makes sense for one outbox only

	asJSON bool
	// list is the heading of a job that lists rows, and may be empty. If it is nil, each outbox
	// of a shop gets one line, under columns.
	list, columns []string
	byTime        bool // the first column of list is a time; the newest row goes first
	// end, if set, returns the text that follows the output, or an error that replaces it.
	end func([]outcome) (string, error)
}

// need is what a job requires of an outbox.
type need int

const (
	needsReady  need = iota
	needsTables      // they may have problems
	needsNothing
)

// reply is the result of a job for one outbox.
type reply struct {
	json any
	rows [][]string
	text string // follows the rows

	// The rest matters only in a shop.
	state     string   // default: ok
	cells     []string // under the job's columns; default: text
	weight    int      // the heavier outbox goes first, then the one in worse condition
	condition survey.Condition
}

// outcome is a reply with its origin.
type outcome struct {
	reply
	name, engine string
	err          error
}

// failed reports whether the job failed. A finding is not a failure.
func (o outcome) failed() bool { return o.err != nil && !errors.Is(o.err, errFinding) }

// run does the job and prints the result.
func (s *scope) run(ctx context.Context, p *process, j job) error {
	if err := s.resolve(p); err != nil {
		return err
	}
	if s.timeout <= 0 {
		return usagef("timeout must be a duration above 0, for example 10s")
	}
	if !s.isShop() {
		return s.runOne(ctx, p, j)
	}
	pools := make(shopPools)
	defer pools.close()
	members, err := s.members(ctx, p, pools)
	if err = cmp.Or(err, s.check(members, j)); err != nil {
		return err
	}
	all := make([]outcome, len(members))
	line := new(progressLine)
	if len(members) > screenRows {
		line = p.progress()
	}
	var mu sync.Mutex
	done := 0
	survey.Each(poolsOf(members), func(i int, server *survey.Server) {
		m := members[i]
		r, err := s.visit(ctx, p, j, m, server)
		switch {
		case r.state != "":
		case err != nil && ctx.Err() != nil:
			r.state = "skipped"
		default:
			r.state = survey.Condition{Err: err}.State()
		}
		all[i] = outcome{r, m.name, m.server.engine.name, err}
		mu.Lock()
		defer mu.Unlock()
		done++
		line.show("%d of %s …", done, outboxCount(len(all)))
	})
	line.clear()
	if !j.changes {
		s.markTwins(all)
	}
	return j.printShop(p, all)
}

func (s *scope) runOne(ctx context.Context, p *process, j job) error {
	e, err := s.engine(p)
	if err != nil {
		return err
	}
	if err := j.refuses(shopServer{dsn: s.dsn, engine: e}, s.target); err != nil {
		return err
	}
	o, err := s.inspect(ctx, p)
	if err != nil {
		return err
	}
	defer o.close()
	if err := j.needs.check(ctx, o); err != nil {
		return err
	}
	r, err := j.do(ctx, p, o)
	if err != nil && r.json == nil {
		return err
	}
	return cmp.Or(j.print(p.stdout, r, []outcome{{reply: r}}), err)
}

// visit does the job for one outbox of a shop.
func (s *scope) visit(ctx context.Context, p *process, j job, m member, server *survey.Server) (reply, error) {
	if errors.Is(m.err, errNoSchema) && j.changes && len(s.names) == 0 { // a new shop has no tenants yet
		return reply{state: survey.Warning, text: m.err.Error()}, nil
	}
	if err := cmp.Or(m.err, context.Cause(ctx)); err != nil {
		return reply{}, err
	}
	if err := j.refuses(m.server, m.tables); isUsage(err) {
		return reply{state: "failed"}, err
	} else if err != nil {
		return reply{}, err
	}
	o, err := survey.Ask(ctx, server, s.timeout, func(ctx context.Context) (*opened, error) {
		o, err := m.tables.bind(ctx, m.server.db, m.server.engine)
		if err != nil {
			return nil, err
		}
		if o.name = m.name; s.passesOver(o, j) {
			return o, nil
		}
		return o, cmp.Or(s.once(o), j.needs.check(ctx, o))
	})
	if err != nil {
		return reply{}, err
	}
	own := *p
	own.stderr = labeled{p.stderr, printable(m.name)}
	if s.passesOver(o, j) {
		note := printable(o.found.Problems[0])
		if j.list != nil {
			own.tell("%s\n", note)
			return reply{state: survey.Moved}, nil
		}
		return reply{state: survey.Moved, text: note, condition: survey.Condition{Problems: o.found.Problems}}, nil
	}
	if !j.long {
		return survey.Ask(ctx, server, s.timeout, func(ctx context.Context) (reply, error) { return j.do(ctx, &own, o) })
	}
	defer time.AfterFunc(s.timeout, func() { own.tell("still working; an interrupt stops it and prints all results\n") }).Stop()
	r, err := j.do(ctx, &own, o)
	if err != nil {
		r.state = "failed"
	}
	return r, err
}

// refuses makes the checks that must precede a connection, which creates an embedded database.
func (j job) refuses(server shopServer, t target) (err error) {
	if j.admit != nil {
		err = j.admit(server.engine, t)
	}
	if err == nil && j.needs != needsNothing {
		err = server.exists()
	}
	return err
}

// check names what o lacks.
func (n need) check(ctx context.Context, o *opened) error {
	if n == needsReady && len(o.Problems(o.found)) > 0 || n == needsTables && o.found.Version == 0 {
		return o.Check(ctx)
	}
	return nil
}

// labeled begins each write with a name.
type labeled struct {
	w    io.Writer
	name string
}

func (l labeled) Write(line []byte) (int, error) {
	_, err := fmt.Fprintf(l.w, "%s: %s", l.name, line)
	return len(line), err
}
