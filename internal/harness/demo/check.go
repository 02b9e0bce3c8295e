package demo

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/delivery"
)

// evidence is the final content of the databases and the file. The check uses nothing
// else.
type evidence struct {
	plan    []plannedRow
	journal []change    // the committed changes
	orders  map[int]int // maps each order to its revision
	file    []byte
	effects []change // in the order they were applied
	left    outbox.Stats
	moved   bool // the outbox moved to another database during the run
}

type plannedRow struct {
	id    string
	order int
	fate  fate
}

// change is an order update that a message announces.
type change struct {
	id              string
	order, revision int
}

// event holds the fields that the demo reads from a published line.
type event struct {
	ID       string      `json:"id"`
	Subject  string      `json:"subject"`
	Type     string      `json:"type"`
	Topic    string      `json:"topic"`
	Sequence string      `json:"sequence"`
	Epoch    string      `json:"epoch"`
	Lane     int         `json:"lane"`
	Data     orderChange `json:"data"`
}

// Report is what the check found.
type Report struct {
	OK      bool    `json:"ok"`
	Engine  string  `json:"engine"`
	Seed    uint64  `json:"seed"`
	Orders  int     `json:"orders"`
	Writers int     `json:"writers"`
	Seconds float64 `json:"seconds"`

	// Committed and RolledBack count the writers' transactions, according to the business
	// tables.
	Committed  int `json:"committed"`
	RolledBack int `json:"rolled_back"`
	// RelaysKilled counts the relays that the demo ended with SIGKILL.
	RelaysKilled int `json:"relays_killed"`
	// Published counts distinct messages in the file, and Duplicates their repeats.
	Published  int `json:"published"`
	Duplicates int `json:"duplicates"`
	// Effects counts the changes that the consumer has applied.
	Effects int `json:"effects"`

	// These counts must be 0. Lost messages were committed but not published. Unexpected messages were published but
	// not committed. OrderViolations were first published after a later message of their key. Altered lines differ from
	// what was committed or do not parse. Unexplained messages were repeated under the same lease.
	Lost            int `json:"lost"`
	Unexpected      int `json:"unexpected"`
	OrderViolations int `json:"order_violations"`
	Altered         int `json:"altered"`
	Unexplained     int `json:"unexplained_duplicates"`
	// Left counts the messages that are still in the outbox.
	Left int64 `json:"left"`
	// EffectsLost counts messages that were published but not applied, and EffectsRepeated those
	// applied more than once. EffectsUnexpected were applied but never committed. EffectsOutOfOrder
	// were applied after a later change of the same order.
	EffectsLost       int `json:"effects_lost"`
	EffectsRepeated   int `json:"effects_repeated"`
	EffectsUnexpected int `json:"effects_unexpected"`
	EffectsOutOfOrder int `json:"effects_out_of_order"`
	// Business counts transactions that did not end as planned, and changes that are missing from the orders table.
	Business int `json:"business_violations"`

	// Broken has one sentence for each promise that did not hold, with the first
	// examples.
	Broken []string `json:"broken"`
	// Folder, Prefix and Topic locate the files, tables and broker topic, if they were
	// kept.
	Folder string `json:"folder,omitempty"`
	Prefix string `json:"prefix,omitempty"`
	Topic  string `json:"topic,omitempty"`
}

func (r *Report) broken(format string, args ...any) {
	r.OK = false
	r.Broken = append(r.Broken, fmt.Sprintf(format, args...))
}

// count records the cases of a kind as a broken promise, and returns their number.
func (r *Report) count(f delivery.Findings, kind delivery.Kind, promise string) int {
	if len(f[kind]) > 0 {
		r.broken("%s: %d, such as %q", promise, len(f[kind]), f.Examples(kind))
	}
	return len(f[kind])
}

// check compares the committed changes, published messages and applied effects.
func check(e evidence) Report {
	r := Report{OK: true, Broken: []string{}}
	committed := checkBusiness(e, &r)
	published := checkFile(e.file, e.moved, committed, &r)
	checkEffects(e.effects, committed, published, &r)
	checkEmpty(e.left, &r)
	return r
}

// checkEmpty reports the messages that an outbox still has.
func checkEmpty(left outbox.Stats, r *Report) {
	r.Left = left.Ready + left.Scheduled + left.Retry + left.Held + left.Dead
	if r.Left > 0 {
		r.broken("the outbox is empty in the end: %d messages are left, %d of them dead", r.Left, left.Dead)
	}
}

// checkBusiness compares the plan with the business tables and returns the committed
// changes by message.
func checkBusiness(e evidence, r *Report) map[string]change {
	const business delivery.Kind = "business"
	found := delivery.Findings{}
	committed := make(map[string]change, len(e.journal))
	revisions := make(map[int][]int)
	for _, c := range e.journal {
		committed[c.id] = c
		revisions[c.order] = append(revisions[c.order], c.revision)
	}
	r.Committed = len(committed)
	planned := make(map[string]bool, len(e.plan))
	for _, p := range e.plan {
		planned[p.id] = true
		c, ok := committed[p.id]
		switch {
		case p.fate == rollsBack && !ok:
			r.RolledBack++
		case p.fate == rollsBack:
			found.Add(business, "%s should have rolled back but is in the journal", p.id)
		case !ok:
			found.Add(business, "%s should have committed but is not in the journal", p.id)
		case c.order != p.order:
			found.Add(business, "%s changed order %d instead of %d", p.id, c.order, p.order)
		}
	}
	for id := range committed {
		if !planned[id] {
			found.Add(business, "%s is in the journal but not in the plan", id)
		}
	}
	for _, order := range slices.Sorted(maps.Keys(e.orders)) {
		list := revisions[order]
		slices.Sort(list)
		for i, revision := range list {
			if revision != i+1 {
				found.Add(business, "order %d has revision %d where %d belongs", order, revision, i+1)
				break
			}
		}
		if len(list) != e.orders[order] {
			found.Add(business, "order %d is at revision %d and has %d changes", order, e.orders[order], len(list))
		}
		delete(revisions, order)
	}
	for order := range revisions {
		found.Add(business, "order %d has changes and does not exist", order)
	}
	r.Business = r.count(found, business, "a transaction commits or rolls back as a whole")
	if r.Committed == 0 || r.RolledBack == 0 {
		r.broken("there was something to see: %d transactions committed and %d rolled back", r.Committed, r.RolledBack)
	}
	return committed
}

// written returns the change as a message of its order.
func (c change) written(content any, fate delivery.Fate) delivery.Message[string] {
	return delivery.Message[string]{ID: c.id, Key: key(c.order), Keyed: true, Revision: int64(c.revision), Content: content, Fate: fate}
}

// checkFile compares the published lines with what was committed, and returns the
// messages that were published.
func checkFile(file []byte, moved bool, committed map[string]change, r *Report) (published map[string]event) {
	var h delivery.History[string]
	for _, c := range committed {
		e := event{Subject: key(c.order), Type: "order.changed", Topic: "orders", Data: orderChange{Order: c.order, Revision: c.revision}}
		h.Written = append(h.Written, c.written(e.content(), delivery.Committed))
	}
	published = make(map[string]event) // each message's first line
	var altered []string
	number := 0
	for line := range bytes.Lines(file) {
		number++
		where := fmt.Sprint("line ", number)
		e, epoch, sequence, err := parse(line)
		if err != nil {
			altered = append(altered, fmt.Sprintf("%s: %v", where, err))
			continue
		}
		// Each lease may publish a message once. The leases may appear in any order, since a stalled
		// relay may finish its publish after the lane's next owner.
		h.Arrived = append(h.Arrived, delivery.Arrival[string]{ID: e.ID, Content: e.content(), Round: epoch, Seq: sequence, Where: where})
		first, again := published[e.ID]
		if !again {
			published[e.ID] = e
		} else if !moved && (e.Lane != first.Lane || e.Sequence != first.Sequence) { // a move may change both
			altered = append(altered, fmt.Sprintf("%s: %s differs from its first line", where, e.ID))
		}
	}
	found := h.Check().Findings
	found[delivery.Altered] = append(altered, found[delivery.Altered]...)
	r.Published, r.Duplicates = len(published), len(h.Arrived)-len(published)
	r.Lost = r.count(found, delivery.Lost, "every committed message is published")
	r.Unexpected = r.count(found, delivery.Unexpected, "no message is published whose transaction rolled back")
	r.OrderViolations = r.count(found, delivery.OutOfOrder, "messages of one key are first published in order")
	r.Altered = r.count(found, delivery.Altered, "every line is the event that was committed")
	r.Unexplained = r.count(found, delivery.Repeated, "nothing is published again under the same lease")
	return published
}

// content returns the fields that the producer has set.
func (e event) content() any { return [...]any{e.Subject, e.Type, e.Topic, e.Data} }

// parse reads a published line.
func parse(line []byte) (e event, epoch, sequence int64, err error) {
	if !bytes.HasSuffix(line, []byte("\n")) {
		return e, 0, 0, fmt.Errorf("has no end")
	}
	if err := json.Unmarshal(line, &e); err != nil {
		return e, 0, 0, fmt.Errorf("is no event: %w", err)
	}
	if err := uuid.Validate(e.ID); err != nil {
		return e, 0, 0, fmt.Errorf("id: %w", err)
	}
	epoch, err = strconv.ParseInt(e.Epoch, 10, 64)
	if err != nil {
		return e, 0, 0, fmt.Errorf("epoch: %w", err)
	}
	sequence, err = strconv.ParseInt(e.Sequence, 10, 64)
	if err != nil {
		return e, 0, 0, fmt.Errorf("sequence: %w", err)
	}
	if sequence < 1 {
		return e, 0, 0, fmt.Errorf("has the sequence %d", sequence)
	}
	return e, epoch, sequence, nil
}

// checkEffects compares the consumer's effects with the published messages.
func checkEffects(effects []change, committed map[string]change, published map[string]event, r *Report) {
	var h delivery.History[string]
	for id, c := range committed {
		fate := delivery.Committed
		if _, ok := published[id]; !ok {
			fate = delivery.InDoubt // the consumer is not to blame
		}
		h.Written = append(h.Written, c.written(c, fate))
	}
	for id := range published {
		if _, ok := committed[id]; !ok { // the consumer owes an effect, but no content is right
			h.Written = append(h.Written, delivery.Message[string]{ID: id})
		}
	}
	for i, effect := range effects {
		h.Arrived = append(h.Arrived, delivery.Arrival[string]{ID: effect.id, Content: effect, Where: fmt.Sprint("effect ", i+1)})
	}
	found := h.Check().Findings
	found.Merge(delivery.Altered, delivery.Unexpected)
	r.Effects = len(effects)
	r.EffectsLost = r.count(found, delivery.Lost, "the consumer applies every published message")
	r.EffectsRepeated = r.count(found, delivery.Repeated, "the consumer applies no message twice")
	r.EffectsUnexpected = r.count(found, delivery.Unexpected, "the consumer applies only what was committed")
	r.EffectsOutOfOrder = r.count(found, delivery.OutOfOrder, "the consumer applies the messages of an order in order")
}
