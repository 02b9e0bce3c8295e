package operate

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/statusreport"
)

// Find is the command outbox find.
var Find = cli.Command{
	Name: "find", Summary: "look up messages by id or key, or list expired or discarded ones",
	Keywords: "search lookup",
	Args:     " [ID ...]",
	Bare:     "id",
	Help: `
Prints the state and age of messages, whether they still wait or are done (published,
discarded or expired). A replayed message has an entry for each time it was done. A
message that is not found was never committed here, was published without retention,
or was purged. Payloads are shown only with --payload.

With --id, the latest state comes first. With --key, which must match exactly, it
lists the key's last messages in their order. That reads all parked and done
messages, in short steps and without a time limit.

With --state expired it lists the messages that expired last, oldest first. That
reads all done messages in the same way, or those of the time that --since gives.
Like a replay, it leaves out those that are recovered or erased. --state
discarded lists the discarded ones too. By id or key, a message that a replay has
taken back is marked as recovered.

With --config, it follows an id from its producer to each consumer. At a consumer, a
finished message is "handled" or "ignored", or "done" if the inbox does not tell;
--json calls all three published. A consumer that lacks the message says "not
received", or "received" if it no longer keeps it. It can tell only after one of its
receivers has sent a report.` + scope.Help,
	Examples: `
  outbox find --id 01890a5d-ac96-774b-bcce-b302099a8057
  outbox find 01890a5d-ac96-774b-bcce-b302099a8057 --config shop.yaml
  outbox find --key order-42
  outbox find --state expired --topic login-codes --since 2h`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Search flags", Names: "id key state limit"},
		{Title: "Filter flags", Names: "topic type error exact-error since enqueued-since"},
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		var f filterFlags
		var from timeBound
		s.ReadFlags(fs)
		f.ids(fs)
		key := fs.String("key", "", "the messages of this `key`; '' is the empty key")
		f.states(fs, "list the messages in this `state`: expired, or discarded, which includes expired", outbox.Expired, outbox.Discarded)
		fs.Func("topic", "with --state: messages of this `topic`", notEmpty(&f.Topic))
		fs.Func("type", "with --state: messages of this `type`", notEmpty(&f.Type))
		f.incident(fs, "with --state: ")
		fs.Func("since", "with --state: messages done since that `time`: 2h or 2026-01-31T15:04:05Z", from.setPast)
		limit := fs.Int("limit", 100, "with --key or --state: list the last `number` of messages per outbox; 0: all")
		payload := payloadFlag(fs)
		asJSON := fs.Bool("json", false, "print a JSON object: messages, with an entry for each state; with --key or --state also total; for a consumer's ids also consumer, absent")
		return func(ctx context.Context, p *cli.Process) error {
			byState := len(f.States) > 0
			byKey := cli.Given(fs, "key")
			byID := len(f.IDs) > 0
			switch {
			case byState && (byKey || byID):
				return cli.Usagef("state is not for --key or ids: give only one of them")
			case !byState && cli.Given(fs, "topic", "type", "error", "exact-error", "since", "enqueued-since"):
				return cli.Usagef("filters by topic, type, error and time are for --state expired or discarded: add it, or see `outbox parked`")
			case byKey && byID:
				return cli.Usagef("give one --key, or ids")
			case *limit < 0:
				return cli.Usagef("limit is %d: give a number above 0, or 0 for all", *limit)
			case byState:
				return s.Run(ctx, p, findStateJob(f.Filter, from, *limit, *payload, *asJSON))
			case byKey:
				return s.Run(ctx, p, findKeyJob(*key, *limit, *payload, *asJSON))
			case !byID:
				return cli.Usagef("nothing is selected: give --id or --key, or --state expired or discarded")
			}
			return s.Run(ctx, p, findJob(f.IDs, *payload, *asJSON))
		}
	},
}

type foundMessage struct {
	ID           string   `json:"id"`
	State        string   `json:"state"`
	SinceSeconds float64  `json:"since_seconds"`
	AgeSeconds   float64  `json:"age_seconds"`
	Key          *string  `json:"key"`
	Topic        string   `json:"topic"`
	Type         string   `json:"type"`
	Lane         int      `json:"lane"`
	Seq          int64    `json:"seq"`
	Attempts     int      `json:"attempts"`
	Replay       int      `json:"replay"`
	DueInSeconds *float64 `json:"due_in_seconds"`
	Reason       string   `json:"reason"`
	// EarlierFailure is the last error of a message that was eventually published.
	EarlierFailure string `json:"earlier_failure"`
	Recovered      bool   `json:"recovered"`
	Loss           bool   `json:"loss,omitempty"`
	content

	id       uuid.UUID
	standing outbox.Standing
}

// reasonText returns the reason for a table. The marks of a loss and a recovery stand here, because scripts compare the state.
func (m *foundMessage) reasonText() string {
	if m.Loss {
		return lossText(m.Headers)
	}
	if m.Recovered {
		return strings.TrimSpace("(recovered) " + m.Reason)
	}
	return m.Reason
}

// nowhere explains why a message was not found.
func nowhere(all []scope.Outcome) string {
	if slices.ContainsFunc(all, scope.Outcome.Failed) {
		return "is in none of the outboxes that answered"
	}
	if slices.ContainsFunc(all, func(o scope.Outcome) bool { return o.State == statusreport.Moved }) {
		return "is in none of the outboxes searched: look where the moved ones went"
	}
	return "is nowhere: it was not enqueued or received here, or is no longer kept"
}

// listJob returns a job that lists found messages.
func listJob(payload, asJSON bool) scope.Job {
	j := scope.Job{AsJSON: asJSON, List: []string{"ID", "STATE", "SINCE", "AGE", "KEY", "TOPIC", "TYPE", "ATTEMPTS", "REPLAY", "DUE IN", "REASON", "HEADERS"}}
	if payload {
		j.List = append(j.List, "PAYLOAD")
	}
	return j
}

func findKeyJob(key string, limit int, payload, asJSON bool) scope.Job {
	j := listJob(payload, asJSON)
	j.Long = true
	j.Do = func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
		list, total, err := o.FindKey(ctx, key, limit)
		if err != nil {
			return scope.Reply{}, err
		}
		found := make([]foundMessage, len(list))
		for i, m := range list {
			c, _, err := o.Content(ctx, m.ID, payload && !m.Erased) // empty if it was purged meanwhile
			if err != nil {
				return scope.Reply{}, err
			}
			own := contentOf(c)
			if m.Erased { // the content may come from a later copy that is not erased
				own = content{ContentType: c.ContentType, Headers: map[string]string{}, Erased: true}
			}
			found[i] = foundOf(m.ID, m.Standing, own)
		}
		return lastOf(ctx, p, o, found, total, payload), nil
	}
	j.End = func(all []scope.Outcome) (string, error) {
		switch {
		case slices.ContainsFunc(all, func(o scope.Outcome) bool { return len(o.Rows) > 0 }):
			return "", nil
		case !slices.ContainsFunc(all, func(o scope.Outcome) bool { return !o.Failed() }):
			return "", nil // nothing was searched
		}
		return "this key " + nowhere(all) + "\nA key must match exactly, with its prefix and case. If status warns of a wrong key_hash, try `outbox erase --dry-run`, which also counts such messages.\n", nil
	}
	return j
}

// lastOf returns the reply of a [listJob] that has found the last of total messages.
func lastOf(ctx context.Context, p *cli.Process, o *database.Opened, found []foundMessage, total int, payload bool) scope.Reply {
	r := scope.Reply{JSON: map[string]any{"messages": found, "total": total}, Rows: foundRows(ctx, p, o, found, payload), Weight: total}
	if total > len(found) {
		r.Text = fmt.Sprintf("\nthese are the last %d of %s: %s--limit 0 lists all\n", len(found), cli.Messages(total), o.Selector())
	}
	return r
}

func findStateJob(filter outbox.Filter, from timeBound, limit int, payload, asJSON bool) scope.Job {
	j := listJob(payload, asJSON)
	state, find := outbox.Expired, (*outbox.Outbox).FindExpired
	if slices.Contains(filter.States, outbox.Discarded) {
		state, find = outbox.Discarded, (*outbox.Outbox).FindDiscarded
	}
	j.Long = true
	j.End = scope.IfNoRows("no " + state + " message matches")
	j.Do = func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
		f := filter
		f.Since = from.age()
		ids, total, err := find(o.Outbox, ctx, f, limit)
		if err != nil {
			return scope.Reply{}, err
		}
		found := []foundMessage{}
		for _, id := range ids {
			states, err := lookUp(ctx, o, id, payload)
			if err != nil {
				return scope.Reply{}, err
			}
			i := slices.IndexFunc(states, func(m foundMessage) bool { return m.State == state || m.State == outbox.Expired })
			if i >= 0 {
				found = append(found, states[i])
			} else {
				total-- // it was purged meanwhile
			}
		}
		return lastOf(ctx, p, o, found, total, payload), nil
	}
	return j
}

func findJob(ids []uuid.UUID, payload, asJSON bool) scope.Job {
	j := listJob(payload, asJSON)
	j.Do = func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
		return findMessages(ctx, p, o, ids, payload)
	}
	j.End = func(all []scope.Outcome) (string, error) {
		found := make(map[string]bool)
		for _, o := range all {
			for _, row := range o.Rows {
				if row[1] != statusreport.NotReceived && row[1] != statusreport.NotFound {
					found[row[0]] = true
				}
			}
		}
		var b strings.Builder
		for _, id := range ids {
			if !found[id.String()] {
				fmt.Fprintln(&b, id, nowhere(all))
			}
		}
		return b.String(), nil
	}
	return j
}

func findMessages(ctx context.Context, p *cli.Process, o *database.Opened, ids []uuid.UUID, payload bool) (scope.Reply, error) {
	found, receipts := []foundMessage{}, statusreport.ReadReceipts(ctx, o.Outbox, ids)
	for _, id := range ids {
		list, err := lookUp(ctx, o, id, payload)
		if err != nil {
			return scope.Reply{}, err
		}
		found = append(found, list...)
	}
	result := map[string]any{"messages": found}
	r := scope.Reply{JSON: result, Rows: foundRows(ctx, p, o, found, payload), Weight: len(found)}
	if receipts.Consumer == "" {
		return r, nil
	}
	absent := receipts.Absent(func(id uuid.UUID) bool {
		return slices.ContainsFunc(found, func(m foundMessage) bool { return m.ID == id.String() })
	})
	result["consumer"], result["absent"] = receipts.Consumer, absent
	r.Weight = -1 - len(absent) // consumers follow the producers, and those that lack a message come last
	for _, a := range absent {
		r.Rows = append(r.Rows, absentRow(a, payload))
	}
	return r, nil
}

// absentRow returns the row of a [listJob] for a message that a consumer does not hold.
func absentRow(a statusreport.Absence, payload bool) []string {
	columns := listJob(payload, false).List
	row := slices.Repeat([]string{"-"}, len(columns))
	row[0], row[1], row[slices.Index(columns, "REASON")] = a.ID.String(), a.State, cli.Printable(a.Reason)
	return row
}

// foundRows returns the rows of a [listJob].
func foundRows(ctx context.Context, p *cli.Process, o *database.Opened, found []foundMessage, payload bool) (rows [][]string) {
	if len(found) == 0 {
		return nil
	}
	outcomes := statusreport.ReadOutcomes(ctx, o.Outbox)
	short := cli.ClipFor(p.Stdout)
	for _, m := range found {
		row := []string{
			m.ID, outcomes.Word(ctx, m.id, m.State), cli.Age(m.standing.Since), cli.Age(m.standing.Age),
			short(keyText(m.standing.Key), 40), short(m.Topic, 40), short(m.Type, 40),
			fmt.Sprint(m.Attempts), fmt.Sprint(m.Replay), dueText(m.standing.DueIn, m.Loss), short(cmp.Or(m.reasonText(), "-"), 80), short(m.headerText(), 80),
		}
		if payload {
			row = append(row, short(m.payloadText(), 80))
		}
		rows = append(rows, row)
	}
	return rows
}

// lookUp returns the states of a message, latest first, each with its content.
func lookUp(ctx context.Context, o *database.Opened, id uuid.UUID, payload bool) ([]foundMessage, error) {
	places, err := o.Find(ctx, id)
	if err != nil || len(places) == 0 {
		return nil, err
	}
	c, ok, err := o.Content(ctx, id, payload)
	if err != nil || !ok { // deleted meanwhile
		return nil, err
	}
	found := make([]foundMessage, len(places))
	for i, m := range places {
		found[i] = foundOf(id, m, contentOf(c))
	}
	return found, nil
}

func foundOf(id uuid.UUID, m outbox.Standing, c content) foundMessage {
	found := foundMessage{
		ID: id.String(), State: m.State, SinceSeconds: m.Since.Seconds(), AgeSeconds: m.Age.Seconds(), Topic: m.Topic, Type: m.Type,
		Lane: m.Lane, Seq: m.Seq, Attempts: m.Attempts, Replay: m.Replay, Reason: m.Reason, Recovered: m.Recovered, Loss: m.Loss,
		Key: keyJSON(m.Key), DueInSeconds: secondsJSON(m.DueIn), content: c, id: id, standing: m,
	}
	if m.State == outbox.Published {
		found.Reason = ""
		if !c.Erased {
			found.EarlierFailure = m.Reason
		}
	}
	return found
}
