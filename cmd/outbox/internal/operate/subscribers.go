package operate

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// Subscribers is the command outbox subscribers.
var Subscribers = cli.Command{
	Name: "subscribers", Summary: "list, enable or remove subscribers, which need no broker",
	Keywords: "subscriptions unsubscribe fan-out lag",
	Help: `
Lists the consumers that read this outbox directly, as outbox receive does with its DSN
as --from. UNREAD counts the finished messages of all topics that a subscriber has not
passed, and LAG is the age of the first. LAST READ is the age of its last report. One
that runs reports at least every 30 seconds.

--enable allows subscribers, for good. Run it as the tables' owner, once all relays
are upgraded. It builds an index on PostgreSQL and SQL Server, and is safe to repeat.
A relay must still run: without a broker, give it --publish subscribers:

The purge keeps what a subscriber has not read, until that is --max-lag old. Beyond
that, the subscriber reports a loss. Its STATE is "silent" after two minutes without a
report, "behind" from half of --max-lag, and "overrun" once the purge has passed it.

--remove lets the purge pass an abandoned subscriber. Stop it first, or it comes back
with its next report. See docs/consume/subscriptions.md.

With --config it lists the subscribers of all outboxes. For a change, name each outbox
with --outbox, or give --all-outboxes.`,
	Examples: `
  outbox subscribers --enable
  outbox subscribers
  outbox subscribers --enable --max-lag 336h
  outbox subscribers --remove billing --reason 'the service is retired'`,
	FlagGroups: []cli.FlagGroup{{Title: "Subscriber flags", Names: "enable max-lag remove"}},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		var by actor
		var maxLag time.Duration
		s.ChangeFlags(fs)
		by.flags(fs)
		enable := fs.Bool("enable", false, "allow subscribers; there is no way back")
		fs.Func("max-lag", "with --enable: the longest `duration` that the purge waits for a subscriber; default: as it is, at first 168h", func(s string) (err error) {
			if maxLag, err = time.ParseDuration(s); err != nil || maxLag <= 0 {
				return errors.New("give a duration above 0, for example 168h; there is no unit for days")
			}
			return nil
		})
		remove := fs.String("remove", "", "the `name` of a subscriber that the purge should no longer wait for")
		asJSON := fs.Bool("json", false, "print a JSON object: enabled, max_lag_seconds and subscribers, or removed")
		return func(ctx context.Context, p *cli.Process) error {
			j := scope.Job{AsJSON: *asJSON}
			switch removes := cli.Given(fs, "remove"); {
			case *enable && removes:
				return cli.Usagef("enable and remove exclude each other: give one")
			case maxLag > 0 && !*enable:
				return cli.Usagef("max-lag needs --enable, which is safe to repeat")
			case cli.Given(fs, "by", "reason") && !removes:
				return cli.Usagef("only --remove is audited: leave out --by and --reason")
			case removes && *remove == "":
				return cli.Usagef("remove is empty: name a subscriber")
			case removes:
				j.Changes = true
				j.Do = func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
					return removeSubscriber(ctx, p, o, &by, *remove)
				}
			case *enable:
				j.Changes, j.Long = true, true
				j.Do = func(ctx context.Context, _ *cli.Process, o *database.Opened) (scope.Reply, error) {
					return enableSubscribers(ctx, o, maxLag)
				}
			default:
				j.List, j.Do = []string{"SUBSCRIBER", "STATE", "LAG", "UNREAD", "LAST READ", "TOPICS"}, listSubscribers
				j.End = endOfSubscribers(&s)
			}
			return s.Run(ctx, p, j)
		}
	},
}

// subscriberList is the JSON of outbox subscribers.
type subscriberList struct {
	Enabled       bool               `json:"enabled"`
	MaxLagSeconds float64            `json:"max_lag_seconds"`
	Subscribers   []subscriberStatus `json:"subscribers"`
}

func newSubscriberList(all outbox.Subscribers) subscriberList {
	status := subscribersStatusOf(statusreport.Subscribers{Subscribers: all})
	return subscriberList{all.Enabled, status.MaxLagSeconds, append([]subscriberStatus{}, status.Subscribers...)}
}

func listSubscribers(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
	all, err := o.Subscribers(ctx)
	if err != nil {
		return scope.Reply{}, err
	}
	tellOthersIf(ctx, p, o, len(all.List) == 0)
	r := scope.Reply{JSON: newSubscriberList(all)}
	short := cli.ClipFor(p.Stdout)
	for _, s := range all.List {
		if all.AtRisk(s) {
			r.Weight++
		}
		state, unread := statusreport.Subscribers{Subscribers: all}.State(s), counted{limit: outbox.DefaultCount}.text(s.Unread)
		r.Rows = append(r.Rows, []string{s.Name, state, cli.Age(s.Lag), unread, cli.Age(s.LastRead) + " ago", short(strings.Join(s.Topics, ","), 60)})
	}
	switch {
	case o.Name != "": // a shop has one table for all outboxes
	case !all.Enabled:
		r.Text = "subscribers are not enabled: as the tables' owner, run the same with --enable\n"
	case len(all.List) == 0:
		r.Text = "no subscribers yet; " + purgeWaits(all) + "\n"
	default:
		r.Text = "\n" + purgeWaits(all) + "\n"
	}
	return r, nil
}

// endOfSubscribers says so if no outbox of a shop has a subscriber.
func endOfSubscribers(s *scope.Scope) func([]scope.Outcome) (string, error) {
	return func(all []scope.Outcome) (string, error) {
		if !s.IsShop() {
			return "", nil
		}
		return scope.IfNoRows("no subscribers")(all)
	}
}

func purgeWaits(all outbox.Subscribers) string {
	return "the purge waits up to " + all.MaxLag.String() + " for a subscriber"
}

func enableSubscribers(ctx context.Context, o *database.Opened, maxLag time.Duration) (scope.Reply, error) {
	if err := o.EnableSubscribers(ctx, maxLag); err != nil {
		return scope.Reply{}, err
	}
	all, err := o.Subscribers(ctx)
	if err != nil {
		return scope.Reply{}, fmt.Errorf("subscribers are enabled, but cannot be listed: %w", err)
	}
	return scope.Reply{JSON: newSubscriberList(all), Text: "subscribers are enabled; " + purgeWaits(all) + "\n"}, nil
}

// stillRuns is the age of a report up to which its subscriber probably runs.
const stillRuns = time.Minute

func removeSubscriber(ctx context.Context, p *cli.Process, o *database.Opened, by *actor, name string) (scope.Reply, error) {
	operator, err := by.as(o)
	if err != nil {
		return scope.Reply{}, err
	}
	all, err := o.Subscribers(ctx)
	if err != nil {
		return scope.Reply{}, err
	}
	at := slices.IndexFunc(all.List, func(s outbox.Subscriber) bool { return s.Name == name })
	if at < 0 {
		tellOthersIf(ctx, p, o, true)
		return scope.Reply{State: "failed"}, unknownSubscriber(name, all.List)
	}
	if err := operator.RemoveSubscriber(ctx, name); err != nil {
		return scope.Reply{}, err
	}
	if age := all.List[at].LastRead; age < stillRuns {
		p.Tell("it reported %s ago: if it still runs, it comes back with its next report\n", cli.Age(age))
	}
	return scope.Reply{JSON: map[string]string{"removed": name}, Text: fmt.Sprintf("subscriber %q is removed\n", name), Weight: 1}, nil
}

func unknownSubscriber(name string, list []outbox.Subscriber) error {
	if len(list) == 0 {
		return cli.Usagef("subscriber %s is unknown: this outbox has none", cli.Shown(name))
	}
	names := namesOf(list)
	return cli.Usagef("subscriber %s is unknown: this outbox has %s%s", cli.Shown(name), quoteSome(names), cli.Suggestion(name, names))
}

func namesOf(list []outbox.Subscriber) (names []string) {
	for _, s := range list {
		names = append(names, s.Name)
	}
	return names
}

// quoteSome quotes the first names, and counts the others.
func quoteSome(names []string) string {
	const most = 20
	var quoted []string
	for _, name := range names[:min(len(names), most)] {
		quoted = append(quoted, strconv.Quote(name))
	}
	text := strings.Join(quoted, ", ")
	if len(names) > most {
		text += fmt.Sprintf(" and %d more", len(names)-most)
	}
	return text
}
