package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"time"

	"github.com/google/uuid"

	textpkg "github.com/outbox-suite/outbox/internal/text"

	"github.com/outbox-suite/outbox"
)

var auditCommand = command{
	name: "audit", summary: "list what operators did: who, when, to what, and why",
	help: `
Lists the requeues, discards, replays, purges and erasures done by command or in
outbox ui, newest first. Automatic purges by relays are not listed. An action without
an end is still running or its process died, so it is unknown how much it changed.

Example:
  outbox audit --limit 20` + shopHelp,
	setup: func(fs *flag.FlagSet) action {
		var s scope
		s.readFlags(fs)
		limit := fs.Int("limit", 50, "the maximum `number` of rows per outbox")
		before := fs.Int64("before", 0, "list the page before this `pos`")
		asJSON := fs.Bool("json", false, "print a JSON object: actions, and next_before if there are more")
		return func(ctx context.Context, p *process) error {
			switch {
			case *limit < 1 || *limit > maxListed:
				return usagef("limit is %d: give 1 to %d, and page with --before", *limit, maxListed)
			case *before < 0:
				return usagef("before is %d: give the last pos of the page", *before)
			}
			j := job{
				list:   []string{"BEGUN AT", "WHO", "ACTION", "CHANGED", "ENDED", "SELECTION", "REASON"},
				asJSON: *asJSON, byTime: true, end: ifNoRows("nothing is in the audit"),
				do: func(ctx context.Context, p *process, o *opened) (reply, error) {
					return audit(ctx, p, o, *before, *limit)
				},
			}
			if *before != 0 {
				j.position = "before"
			}
			return s.run(ctx, p, j)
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
	Failure   string     `json:"failure"`
}

func audit(ctx context.Context, p *process, o *opened, before int64, limit int) (reply, error) {
	list, err := o.Audit(ctx, before, limit+1) // an extra row reveals a next page
	if err != nil {
		return reply{}, err
	}
	var next *int64
	if len(list) > limit {
		list = list[:limit]
		next = &list[limit-1].Pos
	}
	actions := make([]auditedAction, len(list))
	for i := range list {
		actions[i] = forAuditJSON(&list[i])
	}
	r := reply{json: map[string]any{"actions": actions, "next_before": next}}
	short := clipFor(p.stdout)
	for _, a := range list {
		changed, ended := strconv.FormatInt(a.Changed, 10), "done"
		switch {
		case !a.Ended:
			changed, ended = "?", "no end"
		case a.Failure != "":
			ended = "failed"
		}
		r.rows = append(r.rows, []string{
			a.BegunAt.UTC().Format(time.RFC3339), short(a.Who, 40), a.Action, changed, ended, short(a.Selection, 60), cmp.Or(short(a.Why, 60), "-"),
		})
	}
	if next != nil {
		r.text = fmt.Sprintf("\nMore: the same with %s--before %d\n", o.selector(), *next)
	}
	return r, nil
}

func forAuditJSON(a *outbox.Audited) auditedAction {
	j := auditedAction{
		Pos: a.Pos, ID: uuid.UUID(a.ID).String(), BegunAt: a.BegunAt, Who: a.Who, Action: a.Action,
		Selection: a.Selection, Reason: a.Why, Failure: a.Failure,
	}
	if a.Ended {
		j.EndedAt, j.Changed = &a.EndedAt.V, &a.Changed
	}
	return j
}

// actor records who runs a command and why, for the audit.
type actor struct{ by, reason string }

func (a *actor) flags(fs *flag.FlagSet) {
	fs.StringVar(&a.by, "by", "", "the operator's `name`, for the audit; default: this user and machine")
	fs.StringVar(&a.reason, "reason", "", "the reason, as `text` for the audit")
}

// as returns the actor as an operator of o.
func (a *actor) as(o *opened) (*outbox.Operator, error) {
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
	return textpkg.Clip(printable(who), 80)
}
