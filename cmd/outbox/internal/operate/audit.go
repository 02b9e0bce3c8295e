package operate

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/helpers/text"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// Audit is the command outbox audit.
var Audit = cli.Command{
	Name: "audit", Summary: "list what operators did: who, when, to what, and why",
	Keywords: "history audit-log",
	Help: `
Lists the changes that operators made, newest first: each requeue, edit, discard,
undo, replay, catch-up, skip, reread, purge, erase, pause, resume, pace, expire, takeover,
removal of a subscriber and drop of partitions. What relays do by themselves is not
listed. An action without an end is still running or its process died, so it is unknown
how much it changed. A failed one shows "at least", and has at_least in JSON: its last
step may have been committed too.

The table shortens a list of over ten ids. --json has all that the log has: about 45
for each action, and the number of all. The log never has the value of a --header.` + scope.Help,
	Examples: `
  outbox audit --limit 20`,
	FlagGroups: []cli.FlagGroup{{Title: "Paging flags", Names: "limit before"}},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		s.ReadFlags(fs)
		limit := fs.Int("limit", 50, "the maximum `number` of rows per outbox")
		before := fs.Int64("before", 0, "list the page before this `pos`, the position that the previous page printed")
		asJSON := fs.Bool("json", false, "print a JSON object: actions, and next_before, which is null on the last page")
		return func(ctx context.Context, p *cli.Process) error {
			switch {
			case *limit < 1 || *limit > maxListed:
				return cli.Usagef("limit is %d: give 1 to %d, and page with --before", *limit, maxListed)
			case *before < 0:
				return cli.Usagef("before is %d: give the last pos of the page", *before)
			}
			j := scope.Job{
				List:   []string{"BEGUN AT", "WHO", "ACTION", "CHANGED", "ENDED", "SELECTION", "REASON"},
				AsJSON: *asJSON, ByTime: true, End: scope.IfNoRows("nothing is in the audit"),
				Do: func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
					return audit(ctx, p, o, *before, *limit)
				},
			}
			if *before != 0 {
				j.Position = "before"
			}
			return s.Run(ctx, p, j)
		}
	},
}

type auditedAction struct {
	Pos       int64      `json:"pos"`
	ID        string     `json:"id"`
	BegunAt   time.Time  `json:"begun_at"`
	EndedAt   *time.Time `json:"ended_at"`
	Who       string     `json:"who"`
	Action    string     `json:"action"`
	Selection string     `json:"selection"`
	Reason    string     `json:"reason"`
	Changed   *int64     `json:"changed"`
	AtLeast   bool       `json:"at_least"`
	Failure   string     `json:"failure"`
}

func audit(ctx context.Context, p *cli.Process, o *database.Opened, before int64, limit int) (scope.Reply, error) {
	list, err := o.Audit(ctx, before, limit+1) // an extra row reveals a next page
	if err != nil {
		return scope.Reply{}, err
	}
	tellOthersIf(ctx, p, o, len(list) == 0)
	var next *int64
	if len(list) > limit {
		list = list[:limit]
		next = &list[limit-1].Pos
	}
	actions := make([]auditedAction, len(list))
	for i := range list {
		actions[i] = forAuditJSON(&list[i])
	}
	r := scope.Reply{JSON: map[string]any{"actions": actions, "next_before": next}}
	short := cli.ClipFor(p.Stdout)
	for _, a := range list {
		changed, ended := strconv.FormatInt(a.Changed, 10), "done"
		switch {
		case !a.Ended:
			changed, ended = "?", "no end"
		case a.Failure != "":
			changed, ended = "at least "+changed, "failed"
		}
		if !counts(a.Action) {
			changed = "-"
		}
		flags := selection.ForTable(a.Selection)
		r.Rows = append(r.Rows, []string{
			a.BegunAt.UTC().Format(time.RFC3339), short(a.Who, 40), a.Action, changed, ended, short(flags, 60), cmp.Or(short(a.Why, 60), "-"),
		})
	}
	if next != nil {
		r.Text = fmt.Sprintf("\nMore: the same with %s--before %d\n", o.Selector(), *next)
	}
	return r, nil
}

func forAuditJSON(a *outbox.Audited) auditedAction {
	j := auditedAction{
		Pos: a.Pos, ID: uuid.UUID(a.ID).String(), BegunAt: a.BegunAt, Who: a.Who, Action: a.Action,
		Selection: a.Selection, Reason: a.Why, Failure: a.Failure,
	}
	if a.Ended {
		j.EndedAt = &a.EndedAt.V
	}
	if a.Ended && counts(a.Action) {
		j.Changed, j.AtLeast = &a.Changed, a.Failure != ""
	}
	return j
}

// counts reports whether an action changes a number of things. One that sets a control does not.
func counts(action string) bool {
	return !slices.Contains([]string{outbox.ActionPause, outbox.ActionResume, outbox.ActionPace, outbox.ActionExpire, outbox.ActionTakeOver}, action)
}

// actor records who runs a command and why, for the audit.
type actor struct{ by, reason string }

func (a *actor) flags(fs *flag.FlagSet) {
	fs.StringVar(&a.by, "by", "", "the operator's `name`, for the audit; default: this user and machine")
	fs.StringVar(&a.reason, "reason", "", "the reason, as `text` for the audit")
}

// as returns the actor as an operator of o.
func (a *actor) as(o *database.Opened) (*outbox.Operator, error) {
	return o.As(cmp.Or(a.by, osUser()), a.reason)
}

// osUser returns the user and host of this process.
func osUser() string {
	who := "uid " + strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil && u.Username != "" {
		who = u.Username
	}
	if host, err := os.Hostname(); err == nil {
		who += "@" + host
	}
	return text.Clip(cli.Printable(who), 80)
}
