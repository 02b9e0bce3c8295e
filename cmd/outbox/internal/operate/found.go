package operate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// A foundMessage is one state of a message, as find and show print it.
type foundMessage struct {
	ID    string `json:"id"`
	State string `json:"state"`
	// Outcome is set for a done message. It is the word that the table has in place of the state.
	Outcome      string    `json:"outcome,omitempty"`
	ReplacedBy   string    `json:"replaced_by,omitempty"`
	SinceSeconds float64   `json:"since_seconds"`
	AgeSeconds   float64   `json:"age_seconds"`
	Key          *string   `json:"key"`
	Topic        string    `json:"topic"`
	Type         string    `json:"type"`
	Lane         int       `json:"lane"`
	Seq          int64     `json:"seq"`
	Attempts     int       `json:"attempts"`
	Replay       int       `json:"replay"`
	DueInSeconds *float64  `json:"due_in_seconds"`
	CreatedAt    time.Time `json:"created_at,omitzero"`
	ChangedAt    time.Time `json:"changed_at,omitzero"`
	DueAt        time.Time `json:"due_at,omitzero"`
	Reason       string    `json:"reason"`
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

// listJob returns a job that lists found messages.
func listJob(payload, asJSON bool) scope.Job {
	j := scope.Job{AsJSON: asJSON, List: []string{"ID", "STATE", "SINCE", "AGE", "KEY", "TOPIC", "TYPE", "ATTEMPTS", "REPLAY", "DUE IN", "ENQUEUED AT", "CHANGED AT", "REASON", "HEADERS"}}
	if payload {
		j.List = append(j.List, "PAYLOAD")
	}
	return j
}

// absentRow returns the row of a [listJob] for a message that a consumer does not hold.
func absentRow(a statusreport.Absence, payload bool) []string {
	columns := listJob(payload, false).List
	row := slices.Repeat([]string{"-"}, len(columns))
	row[0], row[1], row[slices.Index(columns, "REASON")] = a.ID.String(), a.State, cli.Printable(a.Reason)
	return row
}

// nameOutcomes sets the Outcome of each done message.
func nameOutcomes(ctx context.Context, outcomes func() statusreport.Outcomes, list []foundMessage) {
	var done []statusreport.Found
	var names []*string
	for i := range list {
		if m := &list[i]; m.State == outbox.Published || m.State == outbox.Discarded || m.State == outbox.Expired {
			done, names = append(done, statusreport.Found{ID: m.id, Standing: m.standing}), append(names, &m.Outcome)
		}
	}
	if len(done) > 0 {
		for i, word := range outcomes().Words(ctx, done) {
			*names[i] = word
		}
	}
}

// outcomesOf returns a function that reads the outcomes of o when they are first needed.
func outcomesOf(ctx context.Context, o *database.Opened) func() statusreport.Outcomes {
	return sync.OnceValue(func() statusreport.Outcomes { return statusreport.ReadOutcomes(ctx, o.Outbox) })
}

// stateText returns the state for people.
func (m *foundMessage) stateText() string { return cmp.Or(m.Outcome, m.State) }

// A [listJob] names the outcomes of so many messages at once, or of so many bytes of payloads.
const namedMessages, namedBytes = 200, 1 << 20

// fill adds the messages that walk finds to the list of a [listJob].
func fill(ctx context.Context, p *cli.Process, o *database.Opened, l *scope.List, payload bool, walk func(add func(foundMessage) error) error) error {
	outcomes, short := outcomesOf(ctx, o), cli.ClipFor(p.Stdout)
	var held []foundMessage
	var bytes int
	flush := func() (err error) {
		nameOutcomes(ctx, outcomes, held)
		for i := 0; i < len(held) && err == nil; i++ {
			err = l.Add(ctx, &held[i], func() []string { return held[i].row(short, payload) })
		}
		held, bytes = nil, 0
		return err
	}
	err := walk(func(m foundMessage) error {
		held, bytes = append(held, m), bytes+len(m.DataBase64)
		if len(held) < namedMessages && bytes < namedBytes {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}

// row returns the message's row in a [listJob].
func (m *foundMessage) row(short func(string, int) string, payload bool) []string {
	reason := cmp.Or(m.reasonText(), "-")
	if m.EarlierFailure != "" {
		reason = "(earlier failure) " + m.EarlierFailure
	}
	row := []string{
		m.ID, m.stateText(), cli.Age(m.standing.Since), cli.Age(m.standing.Age),
		short(keyText(m.standing.Key), 40), short(m.Topic, 40), short(m.Type, 40),
		fmt.Sprint(m.Attempts), fmt.Sprint(m.Replay), dueText(m.standing.DueIn, m.Loss), timeText(m.CreatedAt), timeText(m.ChangedAt),
		short(reason, 80), short(m.headerText(), 80),
	}
	if payload {
		row = append(row, short(m.payloadText(), 80))
	}
	return row
}

// lookUp returns the states of a message as [statusreport.Follow] does, each with its content.
func lookUp(ctx context.Context, o *database.Opened, payload bool, id uuid.UUID) (found []foundMessage, _ error) {
	places, err := statusreport.Follow(ctx, o.Outbox, id)
	if err != nil {
		return nil, err
	}
	err = withContent(ctx, o, payload, places, func(m foundMessage) error {
		found = append(found, m)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// withContent passes each state to visit with its message's content, unless the message was deleted meanwhile.
func withContent(ctx context.Context, o *database.Opened, payload bool, places []statusreport.Found, visit func(foundMessage) error) (err error) {
	var c outbox.Content
	var kept bool
	for i, m := range places {
		if i == 0 || m.ID != places[i-1].ID {
			c, kept, err = o.Content(ctx, m.ID, payload)
		}
		if err == nil && kept {
			err = visit(foundOf(m.ID, m.Standing, contentOf(c)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func foundOf(id uuid.UUID, m outbox.Standing, c content) foundMessage {
	found := foundMessage{
		ID: id.String(), State: m.State, SinceSeconds: m.Since.Seconds(), AgeSeconds: m.Age.Seconds(), Topic: m.Topic, Type: m.Type,
		Lane: m.Lane, Seq: m.Seq, Attempts: m.Attempts, Replay: m.Replay, Reason: m.Reason, Recovered: m.Recovered, Loss: m.Loss,
		CreatedAt: m.CreatedAt, ChangedAt: m.ChangedAt(), DueAt: m.DueAt(),
		Key: keyJSON(m.Key), DueInSeconds: secondsJSON(m.DueIn), content: c, id: id, standing: m,
	}
	if m.ReplacedBy != uuid.Nil {
		found.ReplacedBy = uuid.UUID(m.ReplacedBy).String()
	}
	if m.State == outbox.Published {
		found.Reason = ""
		if !c.Erased {
			found.EarlierFailure = m.Reason
		}
	}
	return found
}

// timeText formats a time for a table. A dash means none.
func timeText(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}
