package control

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// What a subscriber has not read is not delivered. Whatever removes, hides or renumbers published rows must ask [Log.Readers].

// Readers returns the positions that published rows are kept for. They are those of the subscribers, with two differences:
//
//   - While the first subscriber is awaited, it is the only reader, and has no name.
//   - If several databases share a name, nothing shows how far the slowest has come. So it has read nothing.
func (l Log) Readers(ctx context.Context, e *engine.Engine, db dialect.DB) ([]Progress, error) {
	if !l.Enabled() {
		return nil, nil
	}
	list, err := l.Subscribers(ctx, e, db)
	if err == nil && len(list) == 0 {
		return l.Awaited(ctx, e, db)
	}
	for i := range list {
		if list[i].SharedFor > 0 {
			list[i].Place = sqlrepair.Place{}
		}
	}
	return list, err
}

// Who names a reader in a sentence.
func (p Progress) Who() string {
	if p.Name == "" {
		return "the first subscriber, which has yet to come,"
	}
	return fmt.Sprintf("the subscriber %q", p.Name)
}

// Lacks reports whether the subscriber has yet to read a published row.
func (p Progress) Lacks(topic string, pos int64) bool {
	unlisted := p.partial && (len(p.Topics) == 0 || topic > p.Topics[len(p.Topics)-1])
	return pos > p.Pos && (unlisted || slices.Contains(p.Topics, topic))
}

// firstName names the setting that says whether the first subscriber is awaited.
const firstName = "first_subscriber"

// A first is that setting. It exists once a relay has published to subscribers alone, or once one was removed.
type first struct {
	// Came reports whether a subscriber has reported, and was removed. Otherwise the reports show that.
	Came bool `json:"came,omitempty"`
	// Cuts are those from before the wait.
	Cuts Cuts `json:"cuts,omitempty"`

	number int64
}

func (f first) awaited() bool { return f.number != 0 && !f.Came }

// replace stores next in place of f, or deletes f if next is nil. It reports false if f has changed since it was read.
func (f first) replace(ctx context.Context, c dialect.Controller, db dialect.DB, next *first) (ok bool, _ error) {
	e := dialect.Entry{Kind: SettingKind, Name: firstName}
	if next != nil {
		value, _ := json.Marshal(next) //nolint:errchkjson // numbers always encode
		e.Value, e.Number = string(value), newNumber()
	}
	return c.Swap(ctx, db, f.number, e)
}

// Awaited returns the first subscriber, if relays publish to subscribers alone. Call it only if none has reported.
func (l Log) Awaited(ctx context.Context, e *engine.Engine, db dialect.DB) ([]Progress, error) {
	s, err := ReadSettings(ctx, e, db)
	if err != nil || !s.first.awaited() {
		return nil, err
	}
	p := Progress{Log: l.ID, Generation: l.Generation, Place: s.first.Cuts[l.Generation], partial: true}
	cuts, err := ReadCuts(ctx, e, db)
	for generation, cut := range cuts { // the purge may have come before a move
		p.Overrun = p.Overrun || cut.Pos > s.first.Cuts[generation].Pos
	}
	return []Progress{p}, err
}

// AwaitFirst begins the wait for the first subscriber if a relay has no other broker, and otherwise ends it.
func (s *Settings) AwaitFirst(ctx context.Context, c dialect.Controller, db dialect.DB, b Brokers) (err error) {
	switch alone := slices.Equal(b, Brokers{Subscribers}); {
	case alone && s.first.number == 0:
		next := new(first)
		if next.Cuts, err = ReadCuts(ctx, c, db); err == nil {
			_, err = s.first.replace(ctx, c, db, next)
		}
	case !alone && s.first.awaited():
		_, err = s.first.replace(ctx, c, db, nil)
	}
	return err
}

// setFirst replaces the setting, whatever it is.
func setFirst(ctx context.Context, c dialect.Controller, db dialect.DB, next *first) error {
	for {
		s, err := ReadSettings(ctx, c, db)
		if err != nil || next == nil && s.first.number == 0 {
			return err
		}
		if ok, err := s.first.replace(ctx, c, db, next); ok || err != nil {
			return err
		}
	}
}
