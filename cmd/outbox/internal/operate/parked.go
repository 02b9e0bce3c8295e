package operate

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// Parked is the command outbox parked.
var Parked = cli.Command{
	Name: "parked", Summary: "list dead letters (DLQ), retries and delayed messages",
	Keywords: "dead dead-letter dead-letter-queue dlq failed poison list ls delayed scheduled",
	Help: `
A parked message is set aside in one of the states dead, retry, scheduled, shelved and
held; outbox help status explains them. The dead ones are the dead letter queue:
requeue retries them, and discard drops them.

The command lists parked messages and their reasons, in the order they were parked, a
page at a time. All filters must match; without any, it lists everything. Long keys
and reasons are shortened on a terminal, but not in a pipe. --json includes the
headers, and with --payload the payloads. --header may read all parked messages,
in short steps and without a time limit.

It takes the filters of discard. Ready messages are not parked, so --state any and
--state unscheduled leave them out, and say so.` + scope.Help,
	Examples: `
  outbox parked --state dead --topic orders --limit 20
  outbox parked --error 'timeout' --enqueued-since '2026-01-31 15:04:05+00'`,
	FlagGroups: []cli.FlagGroup{
		filterGroup,
		{Title: "Paging flags", Names: "limit after"},
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		var f filterFlags
		s.ReadFlags(fs)
		f.flags(fs)
		f.olderThan(fs)
		f.explained = outbox.Ready
		states := withoutReady(waitingStates)
		f.states(fs, "messages in this `state`: "+oneOf(states)+"; may be repeated", states...)
		limit := fs.Int("limit", 50, "the maximum `number` of rows per outbox")
		after := fs.Int64("after", 0, "list the page after this `pos`, the position that the previous page printed")
		payload := payloadFlag(fs)
		asJSON := fs.Bool("json", false, "print a JSON object: messages, and next_after, which is null on the last page")
		return func(ctx context.Context, p *cli.Process) error {
			if *limit < 1 || *limit > maxListed {
				return cli.Usagef("limit is %d: give 1 to %d, and page with --after", *limit, maxListed)
			}
			if *payload && !*asJSON {
				return cli.Usagef("payload needs --json: give both, or use outbox show for one message")
			}
			if slices.Equal(f.States, []string{outbox.Ready}) {
				return cli.Usagef("%s", readyNote)
			}
			j := scope.Job{
				List:   []string{"POS", "ID", "STATE", "KEY", "TOPIC", "TYPE", "ATTEMPTS", "DUE IN", "PARKED AT", "REASON"},
				AsJSON: *asJSON, End: scope.IfNoRows("nothing is parked that matches" + headerHint(f.Filter)),
				Long: len(f.Headers) > 0,
				Fill: func(ctx context.Context, p *cli.Process, o *database.Opened, l *scope.List) (scope.Reply, error) {
					return parked(ctx, p, o, l, f.Filter, *after, *limit, *payload)
				},
			}
			if *after != 0 {
				j.Position = "after"
			}
			return s.Run(ctx, p, j)
		}
	},
}

const readyNote = "ready messages are not parked, so they are not listed: outbox discard --dry-run with the same filter counts them"

func withoutReady(states []string) []string {
	return slices.DeleteFunc(slices.Clone(states), func(s string) bool { return s == outbox.Ready })
}

// maxListed bounds a page of parked messages or of the audit.
const maxListed = 10_000

type parkedMessage struct {
	Pos          int64     `json:"pos"`
	ID           string    `json:"id"`
	State        string    `json:"state"`
	Key          *string   `json:"key"`
	Topic        string    `json:"topic"`
	Type         string    `json:"type"`
	Lane         int       `json:"lane"`
	Seq          int64     `json:"seq"`
	Revision     int64     `json:"revision"`
	Attempts     int       `json:"attempts"`
	Blocking     bool      `json:"blocking"`
	DueInSeconds *float64  `json:"due_in_seconds"`
	CreatedAt    time.Time `json:"created_at"`
	ParkedAt     time.Time `json:"parked_at"`
	Reason       string    `json:"reason"`
	Loss         bool      `json:"loss,omitempty"`
	content
}

func parked(ctx context.Context, p *cli.Process, o *database.Opened, l *scope.List, f outbox.Filter, after int64, limit int, payload bool) (r scope.Reply, _ error) {
	namesReady := slices.Contains(f.States, outbox.Ready)
	f.States = withoutReady(f.States)
	var last int64
	var next *int64
	short := cli.ClipFor(p.Stdout)
	err := o.WalkParked(ctx, f, after, limit+1, func(m outbox.Parked) error {
		if l.Len() == limit { // the extra row reveals a next page
			next = &last
			return nil
		}
		last = m.Pos
		entry := forJSON(&m, payload)
		return l.Add(ctx, &entry, func() []string { return parkedRow(&m, entry.Headers, short) })
	})
	if err != nil {
		return r, err
	}
	tellOthersIf(ctx, p, o, l.Len() == 0)
	l.Fields["next_after"] = next
	if namesReady {
		l.Fields["notes"] = tell(p, o, []string{readyNote})
	}
	if o.Name != "" && l.Len() > 0 { // the counts rank the outbox within its shop
		r.Condition.Stats, err = o.Stats(ctx)
		if err != nil {
			return r, err
		}
	}
	// A listing with payloads is often for an edit, which would miss the ready messages.
	mayMislead := payload || l.Len() == 0 && !f.IsEmpty()
	if mayMislead && after == 0 && len(f.States) == 0 {
		tellReady(ctx, p, o, f)
	}
	if next != nil {
		r.Text = fmt.Sprintf("\nMore: the same with %s--after %d\n", o.Selector(), *next)
	}
	return r, nil
}

func parkedRow(m *outbox.Parked, headers map[string]string, short func(string, int) string) []string {
	reason := m.Reason
	if m.Loss {
		reason = lossText(headers)
	}
	return []string{
		fmt.Sprint(m.Pos), uuid.UUID(m.ID).String(), m.State, short(keyText(m.Key), 40), short(m.Topic, 40), short(m.Type, 40),
		fmt.Sprint(m.Attempts), dueText(m.DueIn, m.Loss), m.ParkedAt.UTC().Format(time.RFC3339), short(reason, 80),
	}
}

// tellReady prints a hint if ready messages match f. It ignores errors, and gives up after a moment.
func tellReady(ctx context.Context, p *cli.Process, o *database.Opened, f outbox.Filter) {
	f.States = []string{outbox.Ready}
	if n, _ := statusreport.Within(ctx, 2*time.Second, func(ctx context.Context) (int, error) { return o.Discardable(ctx, f, 1) }); n > 0 {
		p.Tell("%s", o.Address("ready messages match, which are not parked: `outbox status` shows how long they wait\n"))
		p.Tell("to list or edit them, pause their topic, and let a running relay shelve them; a pause of the whole outbox shelves nothing\n")
	}
}

// keyText formats a key for a table. A dash means no key.
func keyText(key sql.Null[string]) string {
	switch {
	case !key.Valid:
		return "-"
	case key.V == "" || key.V == "-":
		return fmt.Sprintf("%q", key.V)
	}
	return key.V
}

// lossText returns the reason to print for the notice of a loss.
func lossText(headers map[string]string) string {
	return strings.TrimSpace("(notice of a loss) " + statusreport.LossReason(headers))
}

// dueText formats a due time for a table. A dash means none.
func dueText(in sql.Null[time.Duration], loss bool) string {
	switch {
	case !in.Valid:
		return "-"
	case loss:
		return "never"
	case in.V <= 0:
		return "now"
	}
	return cli.Age(in.V)
}

// keyJSON returns the key, or nil if there is none.
func keyJSON(key sql.Null[string]) *string {
	if !key.Valid {
		return nil
	}
	return &key.V
}

func secondsJSON(in sql.Null[time.Duration]) *float64 {
	if !in.Valid {
		return nil
	}
	return new(in.V.Seconds())
}

func forJSON(m *outbox.Parked, payload bool) parkedMessage {
	c := outbox.Content{ContentType: m.ContentType, Headers: m.Headers, Size: int64(len(m.Payload))}
	if payload {
		c.Payload = m.Payload
	}
	return parkedMessage{
		Pos: m.Pos, ID: uuid.UUID(m.ID).String(), State: m.State, Topic: m.Topic, Type: m.Type, Lane: m.Lane, Seq: m.Seq,
		Revision: m.Revision, Attempts: m.Attempts, Blocking: m.Blocking, CreatedAt: m.CreatedAt, ParkedAt: m.ParkedAt, Reason: m.Reason,
		Key: keyJSON(m.Key), DueInSeconds: secondsJSON(m.DueIn), Loss: m.Loss, content: contentOf(c),
	}
}
