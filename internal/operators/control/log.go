package control

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// logName names the entry of [Log]. It has the rules' kind, so a running relay reads it before its next claim.
const logName = "log"

// Log says that subscribers may read the done table. It is zero if they are not enabled.
type Log struct {
	// ID tells the log from all others. A move and a restore keep it, and a new identity does not.
	ID string `json:"id"`
	// Generation counts the moves. Each move renumbers the rows.
	Generation int `json:"generation"`
	// MaxLag is the age up to which a purge spares unread rows.
	MaxLag time.Duration `json:"max_lag"`
	// Number is random, and changes with the entry.
	Number int64 `json:"-"`
}

// EnableRemedy says how to enable subscribers.
const EnableRemedy = "as the tables' owner, run `outbox subscribers --enable`, or call EnableSubscribers"

// IsLog reports whether an entry of the rules' kind holds a [Log], and not a rule.
func IsLog(e dialect.Entry) bool { return e.Name == logName }

// Enabled reports whether the outbox has a log.
func (l Log) Enabled() bool { return l.Number != 0 }

// ReadLog returns the outbox's log.
func ReadLog(ctx context.Context, c dialect.Controller, db dialect.DB) (Log, error) {
	state, err := Read(ctx, c, db)
	return state.Log, err
}

// Replace stores next in place of l. It reports false if l has changed since it was read.
func (l Log) Replace(ctx context.Context, c dialect.Controller, db dialect.DB, next Log) (ok bool, err error) {
	value, _ := json.Marshal(next) // it cannot fail
	return c.Swap(ctx, db, l.Number, dialect.Entry{Kind: dialect.RuleKind, Name: logName, Value: string(value), Number: newNumber()})
}

// RenewLog gives the log a new ID, if there is one. It then awaits its first subscriber again.
func RenewLog(ctx context.Context, c dialect.Controller, db dialect.DB) error {
	for {
		l, err := ReadLog(ctx, c, db)
		if err != nil || !l.Enabled() {
			return err
		}
		if err := setFirst(ctx, c, db, nil); err != nil {
			return err
		}
		next := l
		next.ID = rand.Text()
		if ok, err := l.Replace(ctx, c, db, next); ok || err != nil {
			return err
		}
	}
}

// Watched names the entries that each poll of a subscriber reads: the log, its mark in [Cuts], the report of
// [ReportNoRetention], and the sign of unfinished partitions.
func (l Log) Watched() []dialect.Entry {
	return []dialect.Entry{
		{Kind: dialect.RuleKind, Name: logName},
		{Kind: cutKind, Name: strconv.Itoa(l.Generation)},
		{Kind: warningKind, Name: noRetentionName},
		{Kind: frozen.PartitioningKind, Name: frozen.PartitioningKind},
	}
}

// cutKind is the kind of the entries that hold [Cuts]. The name is the generation, and the number is the row's pos.
const cutKind = "cut"

// Cuts holds, for each generation of a log, the row with the highest pos that may be gone.
type Cuts map[int]sqlrepair.Place

// ReadCuts returns the cuts. Read them after the rows that they concern, since a purge first moves its cut.
func ReadCuts(ctx context.Context, c dialect.Controller, db dialect.DB) (Cuts, error) {
	entries, err := c.Entries(ctx, db, cutKind)
	cuts := make(Cuts, len(entries))
	for _, e := range entries {
		var place sqlrepair.Place
		generation, bad := strconv.Atoi(e.Name)
		if bad != nil || json.Unmarshal([]byte(e.Value), &place) != nil || place.Pos != e.Number {
			return nil, fmt.Errorf("the entry %q of the kind %q in the table of controls is damaged: delete that row", e.Name, cutKind)
		}
		cuts[generation] = place
	}
	return cuts, err
}

// MarkCut records that a generation's rows up to a place may be gone. It never moves the cut back.
func MarkCut(ctx context.Context, c dialect.Controller, db dialect.DB, generation int, through sqlrepair.Place) error {
	value, _ := json.Marshal(through) // it cannot fail
	return raise(ctx, c, db, dialect.Entry{Kind: cutKind, Name: strconv.Itoa(generation), Value: string(value), Number: through.Pos})
}
