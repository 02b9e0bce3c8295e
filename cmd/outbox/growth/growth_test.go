// Package growth holds the test that runs every command at two sizes, and compares the costs.
//
//	growth_test.go   the bounds
//	steps_test.go    the commands, and what each may cost
//	meter_test.go    how a command's cost is measured
//	engines_test.go  the databases, their counters and their statistics
//
// inspections_test.go counts what each command costs before its job.
package growth

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

// These are the numbers of messages in each state.
const small, large = 1000, 8000

// A need is what a command's job needs from the database. No job needs memory for each message.
type need int

const (
	// flat is for a job that concerns a few messages: the others cost nothing.
	flat need = iota
	// search is for a job that concerns a few messages, which no index finds. The server reads the others, but does not send them.
	search
	// linear is for a job that concerns them all. Each costs the same reads at both sizes, and they share statements.
	linear
)

// bound returns the most that a command may cost at the large size, given its cost at the small one.
// It allows for a deeper index, a heartbeat, a poll and the buffers of a further connection.
func (s step) bound(c cost, e engine) cost {
	most := cost{reads: int64(float64(c.reads)*e.leeway) + 500, statements: c.statements + 30, memory: c.memory + 1<<20}
	if s.need != flat {
		// Past a page of matches, a command and its notes read the whole parked table, up to three times.
		most.reads = most.reads*large/small + 6*large
	}
	if s.need == linear {
		// A statement for each message or key is too many. A batch takes a transaction in each lane.
		most.statements += (large - small) * max(s.groups, 1) / 4
		// The small size does not fill all buffers. The messages themselves would take 6 MiB or more.
		most.memory += 4 << 20
	}
	return most
}

func TestCostsGrowWithTheJob(t *testing.T) {
	level.Gate(t, "runs every command on thousands of messages")
	onEveryEngine(t, func(t *testing.T, e engine) {
		for _, stats := range []statistics{none, fresh, stale} {
			t.Run(string(stats), func(t *testing.T) {
				if !slices.Contains(e.gate, stats) {
					level.Long(t, "runs every command once more")
				}
				few, many := newSite(t, e, stats, small), newSite(t, e, stats, large)
				for _, s := range steps {
					if !strings.HasPrefix(e.dsn, s.only) {
						continue
					}
					before, after := few.run(s), many.run(s)
					t.Logf("%-60.60s %v -> %v", s.line, before, after)
					most := s.bound(before, e)
					check := func(what string, before, after, most int64) {
						if after > most {
							t.Errorf("%s: %d %s for %d messages, and %d for %d; want at most %d", s.line, before, what, small, after, large, most)
						}
					}
					check("reads", before.reads, after.reads, most.reads)
					check("statements", before.statements, after.statements, most.statements)
					check("bytes of memory", before.memory, after.memory, most.memory)
				}
			})
		}
	})
}

func TestEveryCommandHasAStep(t *testing.T) {
	// These read no messages, or only those that they have written themselves.
	apart := []string{"bench", "completion", "config", "conformance", "demo", "man", "schema", "version"}
	for _, c := range program.All() {
		runs := slices.ContainsFunc(steps, func(s step) bool { return s.command() == c.Name })
		if !runs && !slices.Contains(apart, c.Name) {
			t.Errorf("no step runs outbox %s", c.Name)
		}
	}
}

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }
