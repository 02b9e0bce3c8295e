package main

import (
	"math"
	"os"
	"strings"
	"testing"
)

func TestTableShowsMedians(t *testing.T) {
	got := table("drain", []string{"rate"}, []result{
		{"a", [][]float64{{900, 100, 300}}},
		{"b", [][]float64{{250, 150}}},
	})
	if want := "|a|300|100–900|1|\n|b|200|150–250|1.5|\n"; !strings.HasSuffix(strings.ReplaceAll(got, " ", ""), want) {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestCostTableComparesWithTheLoop(t *testing.T) {
	got := costTable("steady", []string{"cpu", "commits", "sent"}, 2, "loop-update", []result{
		{"a", [][]float64{{90}, {math.NaN()}, {500}}},
		{"loop-update", [][]float64{{60}, {math.NaN()}, {499}}},
	})
	if want := "|a|90(1.5×)|90–90|–|500|\n|loop-update|60(1×)|60–60|–|499|\n"; !strings.HasSuffix(strings.ReplaceAll(got, " ", ""), want) {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestRun(t *testing.T) {
	for name, c := range map[string]struct{ dsn, args, want string }{
		"sqlite":   {"sqlite:" + t.TempDir(), "-measures drain,life,order,latency,steady,random", "random, 2000/s"},
		"postgres": {os.Getenv("OUTBOX_TEST_POSTGRES_DSN"), "-measures writers,steady,random -only ours,loop-update,watermill,watermill-indexed,river", "steady, 2000/s"},
		"mysql":    {os.Getenv("OUTBOX_TEST_MYSQL_DSN"), "-measures drain,life,steady -only ours,loop-update,watermill,watermill-indexed", "steady, 2000/s"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.dsn == "" {
				t.Skipf("set OUTBOX_TEST_%s_DSN", strings.ToUpper(name))
			}
			var out strings.Builder
			args := append(strings.Fields(c.args+" -rounds 1 -messages 50 -batch 20 -duration 20ms -dsn"), c.dsn)
			if err := run(t.Context(), args, &out); err != nil || !strings.Contains(out.String(), c.want) {
				t.Errorf("run returned %v; want no error and %q in the output:\n%s", err, c.want, &out)
			}
		})
	}
}
