package operate

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

// Show is the command outbox show.
var Show = cli.Command{
	Name: "show", Summary: "print one message with its headers and, on request, its payload",
	Keywords: "get inspect describe peek",
	Args:     " [ID]",
	Bare:     "id",
	Help: `
Prints a message in any state, until it is purged. It exits with 1 if there is no such
message. Times are in UTC, by the database's clock. Only the last error is kept; the
log may have earlier ones.` + scope.Help,
	Examples: `
  outbox show 01890a5d-ac96-774b-bcce-b302099a8057 --payload
  outbox show --id 01890a5d-ac96-774b-bcce-b302099a8057 --raw > payload.bin`,
	FlagGroups: []cli.FlagGroup{{Title: "Message flags", Names: "id"}},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		var f filterFlags
		s.ReadFlags(fs)
		fs.Func("id", "the message's `id`; required, here or as the argument", f.addID)
		payload := payloadFlag(fs)
		raw := fs.Bool("raw", false, "print only the payload, byte for byte")
		asJSON := fs.Bool("json", false, "print a JSON object")
		return func(ctx context.Context, p *cli.Process) error {
			switch {
			case len(f.IDs) != 1:
				return cli.Usagef("give --id once; outbox find takes several")
			case *raw && *asJSON:
				return cli.Usagef("raw and json are both set: choose one")
			}
			return s.Run(ctx, p, showJob(f.IDs[0], *payload, *raw, *asJSON))
		}
	},
}

func showJob(id uuid.UUID, payload, raw, asJSON bool) scope.Job {
	j := scope.Job{AsJSON: asJSON, List: []string{}}
	j.Do = func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
		found, err := lookUp(ctx, o, payload || raw, id)
		tellOthersIf(ctx, p, o, err == nil && len(found) == 0)
		if len(found) == 0 {
			return scope.Reply{}, err
		}
		found = slices.CompactFunc(found, func(a, b foundMessage) bool { return a.id == b.id }) // the latest state of each
		nameOutcomes(ctx, outcomesOf(ctx, o), found)
		r := scope.Reply{JSON: found[0], Weight: 1}
		if raw {
			return r, nil
		}
		r.Rows = found[0].details()
		for _, m := range found[1:] {
			r.Rows = append(r.Rows, []string{"replaced by", m.ID + ", which is " + m.stateText()})
		}
		return r, nil
	}
	j.End = func(all []scope.Outcome) (string, error) {
		var found []foundMessage
		for _, o := range all {
			if m, ok := o.JSON.(foundMessage); ok {
				found = append(found, m)
			}
		}
		switch {
		case len(found) == 0:
			return "", fmt.Errorf("%s %s", id, nowhere(all))
		case !raw:
			return "", nil
		case len(found) > 1:
			return "", cli.Usagef("%s have this id, and raw prints one payload: choose with --outbox", cli.Outboxes(len(found)))
		case found[0].Erased:
			return "", fmt.Errorf("%s has no payload to print: it was erased", id)
		}
		return string(found[0].DataBase64), nil
	}
	return j
}

// details returns a row for each fact of the message.
func (m *foundMessage) details() [][]string {
	rows := [][]string{
		{"id", m.ID},
		{"state", m.stateText() + " for " + cli.Age(m.standing.Since) + clockText("since", m.ChangedAt)},
		{"enqueued", cli.Age(m.standing.Age) + " ago" + clockText("at", m.CreatedAt)},
		{"topic", m.Topic},
		{"key", keyText(m.standing.Key)},
		{"type", m.Type},
		{"lane", fmt.Sprint(m.Lane)},
		{"attempts", fmt.Sprint(m.Attempts)},
		{"replays", fmt.Sprint(m.Replay)},
	}
	if m.standing.DueIn.Valid {
		rows = append(rows, []string{"due in", dueText(m.standing.DueIn, m.Loss) + clockText("at", m.DueAt)})
	}
	for _, row := range [][]string{{"reason", m.reasonText()}, {"earlier failure", m.EarlierFailure}, {"malformed headers", m.RawHeaders}} {
		if row[1] != "" {
			rows = append(rows, row)
		}
	}
	if !m.Erased && frozen.KindOf(m.standing.Reason) == frozen.Failed && m.Attempts > 0 {
		rows = append(rows, []string{"note", "only the last error is kept; the log may have earlier ones"})
	}
	if m.Outcome == "" && frozen.ReadLetter(m.Type, m.Headers).Final {
		rows = append(rows, []string{"note", "neither a requeue nor an edit can help: " + frozen.FinalAdvice})
	}
	for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
		rows = append(rows, []string{"header " + cli.Printable(name), m.Headers[name]})
	}
	rows = append(rows, []string{"content type", m.ContentType}, []string{"payload bytes", fmt.Sprint(m.PayloadBytes)})
	if m.Erased {
		rows = append(rows, []string{"headers", erasedText})
	}
	if m.DataBase64 != nil || m.Erased {
		rows = append(rows, []string{"payload", m.payloadText()})
	}
	return rows
}

// clockText returns the time that follows an age, if it is known.
func clockText(preposition string, t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return ", " + preposition + " " + timeText(t)
}
