package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
)

var parkedCommand = command{
	name: "parked", summary: "list messages that wait or need a person",
	help: `
Lists parked messages and their reasons, in the order they were parked, a page at a
time. All filters must match; without any, it lists everything. Long keys and
reasons are shortened on a terminal, but not in a pipe. --json includes the headers,
and with --payload the payloads.

Example:
  outbox parked --state dead --topic orders --limit 20` + shopHelp,
	setup: func(fs *flag.FlagSet) action {
		var s scope
		var f filterFlags
		s.readFlags(fs)
		f.flags(fs)
		f.states(fs, "messages in this `state`: scheduled, retry, held or dead; may be repeated")
		limit := fs.Int("limit", 50, "the maximum `number` of rows per outbox")
		after := fs.Int64("after", 0, "list the page after this `pos`")
		payload := payloadFlag(fs)
		asJSON := fs.Bool("json", false, "print a JSON object: messages, and next_after if there are more")
		return func(ctx context.Context, p *process) error {
			if *limit < 1 || *limit > maxListed {
				return usagef("limit is %d: give 1 to %d, and page with --after", *limit, maxListed)
			}
			if *payload && !*asJSON {
				return usagef("payload needs --json: give both, or use `outbox show` for one message")
			}
			j := job{
				list:   []string{"POS", "ID", "STATE", "KEY", "TOPIC", "TYPE", "ATTEMPTS", "DUE IN", "PARKED AT", "REASON"},
				asJSON: *asJSON, end: ifNoRows("nothing is parked that matches"),
				do: func(ctx context.Context, p *process, o *opened) (reply, error) {
					return parked(ctx, p, o, f.Filter, *after, *limit, *payload)
				},
			}
			if *after != 0 {
				j.position = "after"
			}
			return s.run(ctx, p, j)
		}
	},
}

// maxListed bounds what one page keeps in memory.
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
	content
}

func parked(ctx context.Context, p *process, o *opened, f outbox.Filter, after int64, limit int, payload bool) (reply, error) {
	list, err := o.Parked(ctx, f, after, limit+1) // an extra row reveals a next page
	if err != nil {
		return reply{}, err
	}
	more := len(list) > limit
	list = list[:min(limit, len(list))]
	var next *int64
	if more {
		next = &list[len(list)-1].Pos
	}
	r := reply{json: map[string]any{"messages": forJSON(list, payload), "next_after": next}}
	if o.name != "" && len(list) > 0 { // to rank it in its shop
		if r.condition.Stats, err = o.Stats(ctx); err != nil {
			return reply{}, err
		}
	}
	short := clipFor(p.stdout)
	for _, m := range list {
		r.rows = append(r.rows, []string{
			fmt.Sprint(m.Pos), uuid.UUID(m.ID).String(), m.State, short(keyText(m.Key), 40), short(m.Topic, 40), short(m.Type, 40),
			fmt.Sprint(m.Attempts), dueText(m.DueIn), m.ParkedAt.UTC().Format(time.RFC3339), short(m.Reason, 80),
		})
	}
	if next != nil {
		r.text = fmt.Sprintf("\nMore: the same with %s--after %d\n", o.selector(), *next)
	}
	return r, nil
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

// dueText formats a due time for a table. A dash means none.
func dueText(in sql.Null[time.Duration]) string {
	switch {
	case !in.Valid:
		return "-"
	case in.V <= 0:
		return "now"
	}
	return age(in.V)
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
	seconds := in.V.Seconds()
	return &seconds
}

func forJSON(list []outbox.Parked, payload bool) []parkedMessage {
	all := make([]parkedMessage, len(list))
	for i, m := range list {
		c := outbox.Content{ContentType: m.ContentType, Headers: m.Headers, Size: int64(len(m.Payload))}
		if payload {
			c.Payload = m.Payload
		}
		all[i] = parkedMessage{
			Pos: m.Pos, ID: uuid.UUID(m.ID).String(), State: m.State, Topic: m.Topic, Type: m.Type, Lane: m.Lane, Seq: m.Seq,
			Revision: m.Revision, Attempts: m.Attempts, Blocking: m.Blocking, CreatedAt: m.CreatedAt, ParkedAt: m.ParkedAt, Reason: m.Reason,
			Key: keyJSON(m.Key), DueInSeconds: secondsJSON(m.DueIn), content: contentOf(c),
		}
	}
	return all
}
