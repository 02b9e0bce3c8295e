package operate

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// leftTimeout bounds the look at the outboxes that stay behind.
const leftTimeout = 10 * time.Second

// A leftOutbox is another outbox in the source's schema, which has not moved.
type leftOutbox struct {
	Prefix  string `json:"prefix"`
	Waiting *int64 `json:"waiting"`           // nil if it cannot be read
	OrMore  bool   `json:"or_more,omitempty"` // a count has reached its limit
	Problem string `json:"problem,omitempty"`
	Command string `json:"command"`
}

// leftBehind returns the outboxes that stay behind. It never fails, because the move has succeeded.
func (r *moveRun) leftBehind(ctx context.Context, p *cli.Process, from, to *database.Opened) []leftOutbox {
	list := []leftOutbox{}
	if r.from.DSN == r.to.DSN && r.from.Schema == r.to.Schema { // only the prefix changes
		return list
	}
	ctx, cancel := context.WithTimeout(ctx, leftTimeout)
	defer cancel()
	prefixes, err := from.OtherPrefixes(ctx)
	if err != nil {
		p.Tell("warning: other outboxes may stay behind, but the source does not list them: %s\n", cli.Printable(err.Error()))
	}
	target, _ := to.Inspect(ctx) // two DSNs may name one database
	for _, prefix := range prefixes {
		left := leftOutbox{Prefix: prefix, Command: r.commandFor(p, from.Engine, to.Engine, prefix)}
		tables := database.Target{Schema: r.from.Schema, Prefix: prefix}
		o, err := tables.Bind(ctx, from.DB(), from.Engine)
		switch {
		case err != nil:
			left.Problem = err.Error()
		case statusreport.HasMoved(o.Found.Problems), target.Identity != "" && o.Found.Identity == target.Identity:
			continue
		default:
			left.count(ctx, o)
		}
		list = append(list, left)
	}
	return list
}

// count counts the messages of o that are not done.
func (l *leftOutbox) count(ctx context.Context, o *database.Opened) {
	s, limit, err := new(batchsize.Size).Stats(ctx, engine.Of(o), o.DB(), outbox.DefaultCount)
	if err != nil {
		l.Problem = err.Error()
		return
	}
	l.Waiting = new(s.Ready + s.Scheduled + s.Retry + s.Held + s.Dead + s.Shelved)
	l.OrMore = max(s.Ready, s.Scheduled, s.Retry, s.Held, s.Dead, s.Shelved) >= limit
	l.Problem = strings.Join(o.Found.Problems, "; ")
}

// text describes the outbox, and ends with its command on a line of its own.
func (l *leftOutbox) text() string {
	waiting := "unknown"
	if l.Waiting != nil {
		waiting = fmt.Sprint(*l.Waiting)
	}
	if l.OrMore {
		waiting += " or more"
	}
	if l.Problem != "" {
		waiting += "; " + cli.Printable(l.Problem)
	}
	return fmt.Sprintf("the outbox %q stays behind (waiting messages: %s); to move it too:\n  %s\n", l.Prefix, waiting, l.Command)
}

// commandFor returns the command that moves another outbox to the same place, from any folder.
func (r *moveRun) commandFor(p *cli.Process, from, to database.Engine, prefix string) string {
	flags := "--prefix " + shell.Quote(prefix) + dsnFlag("--from", from, r.from.DSN, database.TrimDSN(p.Getenv("OUTBOX_DSN")), "FROM_DSN")
	if r.from.Schema != "" {
		flags += " --schema " + shell.Quote(r.from.Schema)
	}
	flags += dsnFlag("--to", to, r.to.DSN, p.Getenv("OUTBOX_TO_DSN"), "TO_DSN")
	if r.to.Schema != "" {
		flags += " --to-schema " + shell.Quote(r.to.Schema)
	}
	if r.done != "" {
		flags += " --done " + shell.Quote(r.done)
	}
	return shell.Place{}.Command("move", flags).Line
}

// dsnFlag returns a flag with its DSN, unless that of the environment will do. A variable replaces one that may hold a
// password, and the shell asks for it.
func dsnFlag(flag string, e database.Engine, dsn, ofEnv, variable string) string {
	if dsn == ofEnv && !e.DependsOnFolder(dsn) {
		return ""
	}
	if shown, ok := e.Shown(dsn); ok {
		return " " + flag + " " + shell.Quote(shown)
	}
	return fmt.Sprintf(` %s "${%s:?set it to the same DSN as before}"`, flag, variable)
}
