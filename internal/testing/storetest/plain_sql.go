package storetest

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
)

// PlainSQL says how a service in another language enqueues, without this library.
type PlainSQL struct {
	// Text and Bytes are formats that make a literal for a text column and for the id.
	Text, Bytes string
	// Holds is an SQL condition that must be true for a ready row with a key and default values. It
	// computes the key's hash and lane on the server.
	Holds string
	// Refuses holds further rows that the engine must refuse, in the form of badRows.
	Refuses map[string]string
	// Accepts names the badRows that the engine has no constraint for.
	Accepts []string
}

// badRows holds INSERT statements, from the table's name on, that a constraint must refuse. {id} is a
// new id, and {x} is a short text.
var badRows = map[string]string{
	"KeyWithoutHash": `{ready} (lane, id, topic, type, {key}) VALUES (0, {id}, {x}, {x}, {x})`,
	"HashWithoutKey": `{ready} (lane, id, topic, type, key_hash) VALUES (0, {id}, {x}, {x}, 0)`,
	"LaneBeyond":     `{ready} (lane, id, topic, type) VALUES (4, {id}, {x}, {x})`,
	"LongID":         `{ready} (lane, id, topic, type) VALUES (0, {long id}, {x}, {x})`,
	"LongTopic":      `{ready} (lane, id, topic, type) VALUES (0, {id}, {long text}, {x})`,
	"NoTopic":        `{ready} (lane, id, topic, type) VALUES (0, {id}, NULL, {x})`,
	"OwnSeq":         `{ready} (lane, id, topic, type, seq) VALUES (0, {id}, {x}, {x}, 99)`,
	"LaneBelow":      `{parked} (lane, id, topic, type, available_at) VALUES (-1, {id}, {x}, {x}, {now})`,
	"NoTime":         `{parked} (lane, id, topic, type) VALUES (0, {id}, {x}, {x})`,
	"NoSuchState":    `{parked} (lane, id, topic, type, seq, state{, extra}) VALUES (0, {id}, {x}, {x}, 1, {no state}{, 1})`,
	"HeldWithoutKey": `{parked} (lane, id, topic, type, seq, state{, extra}) VALUES (0, {id}, {x}, {x}, 1, {held}{, 1})`,
	"HeldWithoutSeq": `{parked} (lane, id, topic, type, {key}, key_hash, state{, extra}) VALUES (0, {id}, {x}, {x}, {x}, 0, {held}{, 1})`,
	"HeadWithoutKey": `{parked} (lane, id, topic, type, seq, state, blocking{, extra}) VALUES (0, {id}, {x}, {x}, 1, {dead}, {true}{, 1})`,
	"HeldBlocks": `{parked} (lane, id, topic, type, seq, {key}, key_hash, state, blocking{, extra})
		VALUES (0, {id}, {x}, {x}, 1, {x}, 0, {held}, {true}{, 1})`,
}

var syntaxError = regexp.MustCompile(`(?i)syntax (error|near)|SQL syntax|ORA-009`)

// insert runs an INSERT statement that is written like those in badRows.
func (p PlainSQL) insert(f *Fixture, row string, args ...any) error {
	f.Helper()
	id, extra := uuid.New(), ""
	if f.SQL("{, extra}") != "" {
		extra = ", 1"
	}
	row = strings.NewReplacer(
		"{id}", fmt.Sprintf(p.Bytes, id[:]), "{long id}", fmt.Sprintf(p.Bytes, id.String()),
		"{x}", fmt.Sprintf(p.Text, "x"), "{long text}", fmt.Sprintf(p.Text, strings.Repeat("x", 256)),
		"{no state}", strings.Replace(strings.Replace(f.SQL("{dead}"), "dead", "lost", 1), "4", "5", 1), "{, 1}", extra,
	).Replace(row)
	_, err := f.plain().ExecContext(f.Context(), f.SQL("INSERT INTO "+row), f.args(args...)...)
	if err != nil && (syntaxError.MatchString(err.Error()) || f.Engine.Dialect.Classify(err) == dialect.Missing) {
		f.Fatalf("%s is not a valid statement: %v", row, err)
	}
	return err
}

// testPlainInsert checks that defaults apply, and that constraints refuse bad rows.
func (s Schema) testPlainInsert(t *testing.T) {
	f, began := s.migrated(t), time.Now()
	f.OK(s.Plain.insert(f, `{ready} (lane, id, topic, type) VALUES (1, {id}, {x}, {x})`))
	f.OK(s.Plain.insert(f, `{parked} (lane, id, topic, type, available_at) VALUES (1, {id}, {x}, {x}, {now})`))
	f.tick()
	f.Is("surfaced", f.surface(f.DB, f.Claim(1, "me"), 9), "1 true")
	rows, err := f.Store.Ready(f.Context(), f.DB, 1, 0, dialect.Limit{Rows: 9})
	f.OK(err)
	f.Is("ready rows", len(rows), 2)
	f.Is("the first seq", rows[0].Seq, 1)
	for _, r := range rows {
		want := dialect.Message{Lane: 1, ID: r.ID, Topic: "x", Type: "x", ContentType: "application/json", Headers: "{}"}
		// Allow a minute for skew of the server's clock.
		if !Same(r.Message, want) || time.Since(r.CreatedAt).Abs() > time.Since(began)+time.Minute {
			t.Errorf("got %+v, created at %v; want %+v, created now", r.Message, r.CreatedAt, want)
		}
	}
	each(t, badRows, s.Plain.Refuses, nil, func(t *testing.T, row string) {
		accepted := slices.ContainsFunc(s.Plain.Accepts, func(name string) bool { return badRows[name] == row })
		if err := s.Plain.insert(f.in(t), row); (err == nil) != accepted {
			t.Errorf("the insert returned %v, want success: %t", err, accepted)
		}
	})
}

// testPlainLanes checks that the tables accept a key only in its own lane.
func (s Schema) testPlainLanes(t *testing.T) {
	const ready = `{ready} (lane, id, topic, type, {key}, key_hash) VALUES (%d, {id}, {x}, {x}, %s, {arg})`
	const parked = `{parked} (lane, id, topic, type, {key}, key_hash, available_at) VALUES (%d, {id}, {x}, {x}, %s, {arg}, {now})`
	for _, n := range []int{1, 2, 3, Lanes, 16, 1000, 1023, dialect.MaxLanes} {
		f := s.Unmigrated(t).withLanes(n)
		f.Migrate()
		// check inserts a key into its lane, and into the lanes at the given distances from it.
		check := func(row, key string, hash int64, distances ...int) {
			lane := dialect.LaneOfKey(hash, n)
			for _, d := range slices.Compact(slices.Sorted(slices.Values(append(distances, 0)))) {
				if err := s.Plain.insert(f, fmt.Sprintf(row, lane+d, fmt.Sprintf(s.Plain.Text, key)), hash); (err == nil) != (d == 0) {
					t.Fatalf("hash %d belongs in lane %d of %d, but an insert into lane %d returned %v", hash, lane, n, lane+d, err)
				}
			}
		}
		const keys = 20
		for i := range keys {
			key := fmt.Sprint("key ", i)
			lane := dialect.LaneOfKey(dialect.KeyHash(key), n)
			check(ready, key, dialect.KeyHash(key), (lane+1)%max(n, 2)-lane)
		}
		if s.Plain.Holds != "" {
			f.Is("rows with the right hash, lane and defaults", f.Count(`SELECT COUNT(*) FROM {ready} WHERE `+s.Plain.Holds), keys)
		}
		for _, hash := range []int64{0, 1, -1, 1 << 62, -1 << 62, math.MinInt64, math.MaxInt64, -9055398367036157706, 987654321} {
			lane := dialect.LaneOfKey(hash, n)
			for _, row := range []string{ready, parked} {
				check(row, "k", hash, -1, 1, n, -n, -1-lane, n-lane)
			}
		}
	}
}
