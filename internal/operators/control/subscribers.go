package control

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/helpers/text"
)

// A subscriber reports to the producer's table of receivers. That is the only table that it may write, so it
// cannot change a message or a control.

// subscriberPrefix begins the owner of a subscriber's report.
const subscriberPrefix = "outbox.subscriber "

// Progress is what a subscriber last told its producer.
type Progress struct {
	Name string `json:"subscriber"`
	// Identity tells the subscriber's database from that of another with the same name. It may be empty.
	Identity string `json:"identity,omitempty"`
	// SharedFor is above 0 if another database has lately reported under this name too. It is how long the next reports must say so.
	SharedFor time.Duration `json:"shared_for,omitempty"`
	// Topics are sorted, and may lack the last ones of a long list.
	Topics []string `json:"topics"`
	// Place is the subscriber's position in a generation of the log with the ID Log.
	Log        string `json:"log"`
	Generation int    `json:"generation"`
	sqlrepair.Place
	// Stored reports whether the subscriber's database has a position in each topic. It has none at its first report.
	Stored bool `json:"stored,omitempty"`
	// Overrun is set by a move, if the source had purged rows that the subscriber had not read.
	Overrun bool `json:"overrun,omitempty"`
	// Seen is the age of the report.
	Seen time.Duration `json:"-"`

	owner   string
	partial bool // Topics may lack some
}

// IsProgress reports whether a report is a subscriber's, and not that of one of the outbox's own receivers.
func IsProgress(r dialect.Report) bool { return strings.HasPrefix(r.Owner, subscriberPrefix) }

// Report stores p in place of the last report under its name.
func (p Progress) Report(ctx context.Context, e *engine.Engine, db dialect.DB) error {
	const longestOwner = 128
	value, _ := json.Marshal(p) // it cannot fail
	for len(value) > dialect.MaxEntry && len(p.Topics) > 0 {
		p.Topics = p.Topics[:len(p.Topics)-1]
		value, _ = json.Marshal(p)
	}
	return e.Report(ctx, db, text.Fit(subscriberPrefix+p.Name, longestOwner), string(value), dialect.MaxDelay)
}

// IsOverrun reports whether a purge has deleted rows that the subscriber had not read.
func (p Progress) IsOverrun(cuts Cuts) bool { return p.Overrun || cuts[p.Generation].Pos > p.Pos }

// Delete deletes a report that [Log.Subscribers] has returned.
func (p Progress) Delete(ctx context.Context, e *engine.Engine, db dialect.DB) error {
	if err := setFirst(ctx, e, db, &first{Came: true}); err != nil {
		return err
	}
	return sqlrepair.New(e.SQL(), db).DeleteReport(ctx, p.owner)
}

// Subscribers returns the subscribers' reports, by name. It leaves out those of an earlier log, whose entry was deleted.
// One that is unreadable, or of another generation, has read nothing.
func (l Log) Subscribers(ctx context.Context, e *engine.Engine, db dialect.DB) (list []Progress, _ error) {
	reports, err := e.Reports(ctx, db)
	for _, r := range reports {
		if !IsProgress(r) {
			continue
		}
		var p Progress
		if json.Unmarshal([]byte(r.Text), &p) != nil || p.Generation != l.Generation {
			p.Generation, p.Place = l.Generation, sqlrepair.Place{}
		}
		if p.Log != "" && p.Log != l.ID {
			continue
		}
		p.Name, p.Seen, p.owner = cmp.Or(p.Name, strings.TrimPrefix(r.Owner, subscriberPrefix)), r.Seen, r.Owner
		p.partial = len(p.Topics) == 0 || len(r.Text) > dialect.MaxEntry/2
		list = append(list, p)
	}
	slices.SortFunc(list, func(a, b Progress) int { return strings.Compare(a.Name, b.Name) })
	return list, err
}
