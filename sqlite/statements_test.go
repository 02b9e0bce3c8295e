package sqlite_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestStatements(t *testing.T) {
	store := bind(t, dialect.Tables{Prefix: `order "x"`, Lanes: storetest.GoldenLanes})
	var text strings.Builder
	for _, step := range store.Steps() {
		fmt.Fprintf(&text, "-- schema version %d: %s\n\n%s\n", step.Version, step.Name, step.SQL)
	}
	for _, s := range sqlite.Statements(store) {
		fmt.Fprintf(&text, "-- %s\n%s;\n\n", s.Name, strings.TrimSpace(s.Text))
	}
	if left := regexp.MustCompile(`\{[a-z_:]+\}`).FindString(text.String()); left != "" {
		t.Errorf("the placeholder %s is left in a statement, want all filled in", left)
	}
	storetest.Golden(t, "statements.sql", text.String())
}

// plans returns the statements whose query plans matter, in the form in which they run.
func plans(store dialect.Store) []sqlite.Statement {
	byName := make(map[string]string)
	var all []sqlite.Statement
	for _, s := range sqlite.Statements(store) {
		byName[s.Name] = s.Text
	}
	complete := map[string]string{
		"insertReady":     byName["readyValues"],
		"insertScheduled": byName["scheduledValues"],
		"insertRevised":   byName["readyValues"] + ", " + byName["readyValues"] + ") AS m",
		"take":            "(?, ?, ?, ?), (?, ?, ?, ?)" + byName["takeEnd"],
		"parked":          byName["parkedOrder"],
		"selectParked":    byName["selectOrder"],
		"selectDone":      byName["selectDoneOrder"],
		"findReady":       byName["readyOrder"],
		"lanesOf":         ")",
	}
	for _, s := range sqlite.Statements(store) {
		switch s.Name {
		case "lockSchema", "unlockSchema", "findObjects", "catalogColumns", "catalogIndexes", "columns", "definition", "foreignKeys", "renumber", "dropCounter", "setCounter": // one-time schema work
			continue
		case "lanesOfIDs", "selectParkedOfIDs", "selectDoneOfIDs", "findReadyOfIDs": // only by id, see below
			continue
		case "takeEnd": // part of take
			continue
		case "readyValues":
			return append(
				all,
				sqlite.Statement{Name: "parked by id", Text: byName["parked"] + byName["hasID"] + byName["parkedOrder"]},
				sqlite.Statement{Name: "parked by key", Text: byName["parked"] + byName["hasKey"] + byName["parkedOrder"]},
				sqlite.Statement{Name: "lanesOfIDs by id", Text: byName["lanesOfIDs"] + byName["hasID"]},
				sqlite.Statement{Name: "lanesOf by key", Text: byName["lanesOf"] + byName["hasKey"] + ")"},
				sqlite.Statement{Name: "lanesOf dead", Text: byName["lanesOf"] + byName["hasState"] + byName["requeueable"] + ")"},
				sqlite.Statement{Name: "selectParkedOfIDs by id", Text: byName["selectParkedOfIDs"] + byName["hasID"] + byName["selectOrder"]},
				sqlite.Statement{Name: "selectParked by key", Text: byName["selectParked"] + byName["hasKey"] + byName["selectOrder"]},
				sqlite.Statement{Name: "findReadyOfIDs by id", Text: byName["findReadyOfIDs"] + byName["hasID"] + byName["readyOrder"]},
				sqlite.Statement{Name: "selectDoneOfIDs by id", Text: byName["selectDoneOfIDs"] + byName["hasID"] + byName["selectDoneOrder"]},
			)
		}
		all = append(all, sqlite.Statement{Name: s.Name, Text: s.Text + complete[s.Name]})
	}
	return all
}

func TestPlansReadNoTable(t *testing.T) {
	for _, filled := range []bool{false, true} {
		t.Run(fmt.Sprintf("analyzed=%t", filled), func(t *testing.T) {
			f := fresh(t, 16)
			if filled {
				f.fillAll(5000) // skewed statistics must not mislead the optimizer
				f.Exec(`ANALYZE`)
				f.DB.SetMaxIdleConns(0) // new connections load the statistics
				f.DB.SetMaxIdleConns(1)
			}
			var text strings.Builder
			for _, s := range plans(f.Store) {
				plan, err := read(f.Context(), f.DB, `EXPLAIN QUERY PLAN `+s.Text, make([]any, 40)...)
				if err != nil {
					t.Fatalf("%s: %v", s.Name, err)
				}
				fmt.Fprintf(&text, "%s\n", s.Name)
				for _, line := range plan {
					detail := strings.Replace(strings.SplitN(line, " ", 4)[3], " main.", " ", 1)
					fmt.Fprintf(&text, "\t%s\n", strings.ReplaceAll(detail, odd, "outbox"))
					if !bounded(strings.ReplaceAll(detail, odd, "outbox"), s.Name) {
						t.Errorf("the plan of %s has the step %q, want only steps that read a bounded number of rows", s.Name, detail)
					}
				}
			}
			storetest.Golden(t, fmt.Sprintf("plans-analyzed-%t.txt", filled), text.String())
		})
	}
}

// bounded reports whether a plan line reads only the rows that the statement needs.
func bounded(detail, name string) bool {
	if operators := map[string]bool{"selectParked": true, "lanesOf": true}; operators[name] {
		return !strings.HasPrefix(detail, "SCAN outbox") // a filter by topic or type may read a whole lane
	}
	// The due index must be searched by state, the ready index by seq or for its first row.
	if strings.Contains(detail, "outbox_parked_due (lane=?)") || strings.Contains(detail, "outbox_parked_key (lane=?)") {
		return false
	}
	if strings.HasSuffix(name, " by id") && strings.HasPrefix(detail, "SEARCH") {
		return strings.Contains(detail, "_id (id=?")
	}
	if !strings.HasPrefix(detail, "SCAN") {
		return true
	}
	switch strings.Fields(detail)[1] {
	case "l", "k", "json_each", "2", "2-ROW": // the lanes and the caller's lists
		return true
	case "m": // the rows of a range, read before
		return true
	case "outbox_relay", "outbox_receiver", "sqlite_sequence": // one row per relay, receiver or table
		return true
	case "CONSTANT", "outbox_meta", "pragma_read_uncommitted": // one row
		return true
	}
	// The operators' views may scan a table's first or newest rows, and all lanes.
	if views := map[string]string{
		"viewLanes": "SCAN outbox_lane", "viewDone": "SCAN outbox_done USING INDEX outbox_done_at", "viewReasons": "SCAN outbox_parked",
		"viewWaits": "SCAN p",
	}; views[name] == detail {
		return true
	}
	if name == "counter" { // the newest rows, up to a limit
		return detail == "SCAN outbox_parked" || detail == "SCAN outbox_done"
	}
	// These counts may scan, because they stop at their limit.
	return name == "purgeable" && strings.HasPrefix(detail, "SCAN (subquery-") || name == "stats" && (strings.HasPrefix(detail, "SCAN (subquery-") ||
		detail == "SCAN outbox USING COVERING INDEX outbox_ready_lane" ||
		detail == "SCAN outbox_parked USING COVERING INDEX outbox_parked_blocked")
}
