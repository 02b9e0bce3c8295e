package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"encoding/xml"
	"errors"
	"io"
	"math"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/prove"
	"github.com/outbox-suite/outbox/internal/harness/bench"
	"github.com/outbox-suite/outbox/internal/harness/bench/baseline"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/platform"
	"github.com/outbox-suite/outbox/internal/testing/routinetest"
)

// BenchmarkMeasures runs the measures of outbox bench, for use with benchstat.
func BenchmarkMeasures(b *testing.B) {
	scale := scaleNamed(b, "quick")
	on := func(name, dsn string) {
		b.Run(name, func(b *testing.B) {
			target := targetOf(b, dsn)
			bench.Benchmark(b, target, scale)
		})
	}
	on("sqlite", "sqlite:"+filepath.Join(b.TempDir(), "o.db"))
	for _, engine := range []string{"postgres", "mysql", "mariadb"} {
		b.Run(engine, func(b *testing.B) {
			for _, server := range optin.Servers(b, engine) {
				on(server.Version, server.DSN)
			}
		})
	}
}

// Every measure runs end to end, at a size too small for meaningful figures.
func TestBenchMeasuresEverything(t *testing.T) {
	level.Long(t, "runs every measure")
	t.Setenv(cmdtest.MainVariable, "1") // lets the test binary act as a relay process
	s := cmdtest.New(t)
	dir := t.TempDir()
	document, chart := filepath.Join(dir, "results.md"), filepath.Join(dir, "results.svg")
	cmdtest.WriteFile(t, document, "# Speed\n\nBefore.\n\n<!-- bench sqlite -->\nold\n<!-- /bench sqlite -->\n\nAfter.\n")
	out := s.OK("", "bench", "--scale", "tiny", "--rounds", "1", "--json", "--report", document, "--chart", chart)

	var report bench.Report
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatal(err)
	}
	for _, f := range report.Failed {
		t.Errorf("%s failed: %s", f.Measure, f.Reason)
	}
	rows := make(map[string]int)
	for _, row := range report.Rows {
		rows[row.Measure]++
		if row.Ours.Rounds == 0 || row.Ours.Median < 0 || row.Ours.Low > row.Ours.Median || row.Ours.High < row.Ours.Median {
			t.Errorf("%s, %s: our figure is %+v, want at least one round and a median between low and high", row.Measure, row.Case, row.Ours)
		}
		if strings.HasSuffix(row.Unit, "/s") && row.Ours.Median == 0 {
			t.Errorf("%s, %s: the rate is 0, want more", row.Measure, row.Case)
		}
		if (row.Baseline == nil) != (row.Against == "") || row.Target != "" || row.Met != "" {
			t.Errorf("%s, %s: the row is incomplete or has a target: %+v", row.Measure, row.Case, row)
		}
	}
	for _, m := range bench.Measures() {
		if m.Name == "cpu" && runtime.GOOS != "linux" {
			continue
		}
		// SQLite has no server, reports no log size and locks no rows.
		if rows[m.Name] == 0 && m.Name != "steady" && m.Name != "log-bytes" && m.Name != "rows-locked" {
			t.Errorf("%s gave no figures", m.Name)
		}
	}
	processorRows(t, report)
	if report.Machine.Cores == 0 || len(report.Settings) == 0 || len(report.NotDurable) > 0 || !strings.Contains(report.Server, "SQLite") {
		t.Errorf("the report is %+v, want the machine, the settings and a durable SQLite server", report)
	}

	text := cmdtest.ReadFile(t, document)
	for _, want := range []string{"# Speed\n\nBefore.\n\n", "\n\nAfter.\n", "](results.svg)", "| drain | batch 1000, 200 B, retention 0 |", "synchronous = 2"} {
		if !strings.Contains(text, want) {
			t.Errorf("the document lacks %q", want)
		}
	}
	if strings.Contains(text, "\nold\n") || strings.Contains(text, s.Env["OUTBOX_DSN"]) {
		t.Errorf("the document still has the old section, or shows the DSN:\n%s", text)
	}
	for d := xml.NewDecoder(strings.NewReader(cmdtest.ReadFile(t, chart))); ; {
		if _, err := d.Token(); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatalf("the chart is not XML: %v", err)
		}
	}
	noTables(t, s)
}

// processorRows checks that the process uses no more CPU time than the machine, and that no server
// CPU time is reported for an embedded engine.
func processorRows(t *testing.T, report bench.Report) {
	t.Helper()
	of := make(map[string]float64)
	for _, row := range report.Rows {
		if row.Measure == "cpu" {
			of[row.Case] = row.Ours.Median
		}
		if strings.Contains(row.Case, "the server and the kernel") {
			t.Errorf("%s: %s is reported for SQLite, which has no server", row.Measure, row.Case)
		}
		if row.Unit == "%" && (row.Ours.High > 100 || row.Baseline.High > 100) {
			t.Errorf("%s, %s: CPU utilization is %v for us and %v for the baseline, want at most 100%%", row.Measure, row.Case, row.Ours, row.Baseline)
		}
	}
	for _, keep := range []string{"0", "24h"} {
		what := "batch 1000, retention " + keep + ": "
		if machine, own := of[what+"processor time of the machine"], of[what+"of this process"]; machine < own || own == 0 && runtime.GOOS == "linux" {
			t.Errorf("retention %s: the machine used %v ms of CPU and this process %v ms, want 0 < process <= machine", keep, machine, own)
		}
	}
}

// A relay locks a batch and its lane's row; the loop locks only the batch. InnoDB also counts
// locks in indexes.
func TestBenchRowsLocked(t *testing.T) {
	for _, engine := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(engine, func(t *testing.T) {
			server := optin.Servers(t, engine)[0]
			target := targetOf(t, server.DSN)
			target.Dialect = routinetest.LeavesNone(t, target.Dialect, target.Open)
			report, err := bench.Run(t.Context(), target, bench.Options{
				Rounds: 1, Scale: scaleNamed(t, "tiny"), Match: regexp.MustCompile("^rows-locked$"), NotDurable: true,
			})
			if err != nil || len(report.Rows) != 4 {
				t.Fatalf("Run = %+v, %v, want four rows", report, err)
			}
			most := 1001.0
			if engine != "postgres" {
				most = 5000
			}
			for _, row := range report.Rows {
				if ours := row.Ours.Median; ours <= 1000 || ours > most {
					t.Errorf("%s: the relay locks %v rows, want more than 1000 and at most %v", row.Case, ours, most)
				}
				if base := row.Baseline.Median; base < 1000 || base > most {
					t.Errorf("%s: the %s locks %v rows, want 1000 to %v", row.Case, row.Against, base, most)
				}
			}
		})
	}
}

// Other tests share the server, so this test cannot put bounds on the server's counters.
func TestBenchSteady(t *testing.T) {
	for _, engine := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(engine, func(t *testing.T) {
			server := optin.Servers(t, engine)[0]
			target := targetOf(t, server.DSN)
			report := runSteady(t, target)
			rows := make(map[string]bench.Row)
			for _, row := range report.Rows {
				rows[row.Case] = row
			}
			for _, what := range []string{"polling: commits", "polling: log bytes", "woken: commits", "woken: log bytes"} {
				if _, ok := rows["500/s, "+what]; !ok {
					t.Errorf("the report has no row for %s; its notes are %q", what, report.Notes)
				}
			}
			for _, what := range []string{"polling: latency, p50", "woken: latency, p99"} {
				if row := rows["500/s, "+what]; row.Ours.Median <= 0 || row.Baseline == nil || row.Baseline.Median <= 0 {
					t.Errorf("%s is %+v, want positive times for the relay and the loop", what, row)
				}
			}
			cpu, ok := rows["500/s, woken: server CPU"]
			if hidden := strings.Contains(strings.Join(report.Notes, " "), "threads cannot be identified"); ok == hidden {
				t.Errorf("the report must have either a row for server CPU or a note that it is missing: %+v", report)
			}
			if ok && (cpu.Ours.Median <= 0 || cpu.Ratio == nil) {
				t.Errorf("server CPU is %+v, want a positive median and a ratio", cpu)
			}
		})
	}
}

// The measure subtracts the producers' commits, and adds a note for each figure that the server cannot provide.
func TestBenchSteadyWithoutServer(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	s := cmdtest.New(t)
	target := targetOf(t, s.Env["OUTBOX_DSN"])
	if report := runSteady(t, target); len(report.Rows) > 0 || len(report.Notes) != 3 {
		t.Errorf("got the rows %+v and the notes %q, want no rows and three notes", report.Rows, report.Notes)
	}
	target.Baseline.Thread = "SELECT 0"
	target.Baseline.LogBytes = func(context.Context, *sql.DB) (int64, error) { return 0, errors.New("denied") }
	// Only producers increase this counter.
	target.Baseline.Commits = func(ctx context.Context, db *sql.DB) (n int64, err error) {
		err = db.QueryRowContext(ctx, "SELECT COALESCE(SUM(seq), 0) FROM sqlite_sequence WHERE name LIKE '%business'").Scan(&n)
		return n, err
	}
	report := runSteady(t, target)
	costs := slices.DeleteFunc(slices.Clone(report.Rows), func(row bench.Row) bool { return row.Unit == "ms" })
	if len(costs) != 2 || len(report.Rows) != 6 {
		t.Fatalf("got the rows %+v, want one of commits and two of latency for each of the two relays", report.Rows)
	}
	for _, row := range costs {
		if row.Ours.Median != 0 || row.Baseline.Median != 0 {
			t.Errorf("%s: counted %v commits for the relay and %v for the loop, want 0", row.Case, row.Ours, row.Baseline)
		}
	}
	for _, want := range []string{"server CPU: the server's threads cannot be identified", "log bytes: denied"} {
		if !strings.Contains(strings.Join(report.Notes, " "), want) {
			t.Errorf("the notes lack %q: %q", want, report.Notes)
		}
	}
	noTables(t, s)
}

func runSteady(t *testing.T, target bench.Target) bench.Report {
	t.Helper()
	report, err := bench.Run(t.Context(), target, bench.Options{
		Rounds: 1, Scale: scaleNamed(t, "tiny"), Match: regexp.MustCompile("^steady$"), NotDurable: true,
	})
	if err != nil || len(report.Failed) > 0 {
		t.Fatalf("Run: %v, failed: %v", err, report.Failed)
	}
	return report
}

// Tables are removed when a run is interrupted.
func TestBenchInterrupted(t *testing.T) {
	s := cmdtest.New(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	target := targetOf(t, s.Env["OUTBOX_DSN"])
	_, err := bench.Run(ctx, target, bench.Options{
		Rounds: 1, Scale: scaleNamed(t, "tiny"),
		OnRow: func(bench.Row) { cancel(errors.New("enough")) },
	})
	if err == nil || !strings.Contains(err.Error(), "enough") {
		t.Errorf("Run = %v, want the cause of the interruption", err)
	}
	noTables(t, s)
}

func TestBenchRefusesWhatIsNotDurable(t *testing.T) {
	s := cmdtest.New(t)
	target := targetOf(t, s.Env["OUTBOX_DSN"])
	target.Baseline.Settings = []baseline.Setting{{Name: "synchronous", Query: "PRAGMA synchronous", Durable: []string{"9"}}}
	opts := bench.Options{Rounds: 1, Scale: scaleNamed(t, "tiny"), Match: onlyRoundTrips}
	if _, err := bench.Run(t.Context(), target, opts); !errors.Is(err, bench.ErrNotDurable) || !strings.Contains(err.Error(), "synchronous is 2, not 9") {
		t.Errorf("Run = %v, want ErrNotDurable with the setting", err)
	}
	opts.NotDurable = true
	report, err := bench.Run(t.Context(), target, opts)
	if err != nil || len(report.NotDurable) != 1 || len(report.Rows) == 0 {
		t.Errorf("Run = %+v, %v, want rows and one setting that is not durable", report, err)
	}
}

// The command shows no targets, but keeps their keys. A caller of the package may still set goals.
func TestBenchHasOnlyTheCallersGoals(t *testing.T) {
	s := cmdtest.New(t)
	list := s.OK("", "bench", "--list", "--json")
	if got := len(regexp.MustCompile(`"target": ?""`).FindAllString(list, -1)); got != len(bench.Measures()) {
		t.Errorf("%d measures have an empty target, want all:\n%s", got, list)
	}
	var report struct{ Rows []map[string]any }
	if err := json.Unmarshal([]byte(s.OK("", "bench", "--scale", "tiny", "--rounds", "1", "--only", "^growth$", "--json")), &report); err != nil || len(report.Rows) == 0 {
		t.Fatalf("got %v (%v), want rows", report, err)
	}
	for _, row := range report.Rows {
		if row["target"] != "" || row["met"] != "" {
			t.Errorf("the row is %v, want an empty target and an empty met", row)
		}
	}

	target := targetOf(t, s.Env["OUTBOX_DSN"])
	target.Baseline.Goals = map[string]baseline.Goal{"growth": {Text: "mine", Least: math.MaxFloat64}}
	own, err := bench.Run(t.Context(), target, bench.Options{Rounds: 1, Scale: scaleNamed(t, "tiny"), Match: regexp.MustCompile("^growth$")})
	if err != nil || !slices.ContainsFunc(own.Rows, func(row bench.Row) bool { return row.Target == "mine" && row.Met == "no" }) {
		t.Errorf("Run = %+v, %v, want a row that misses the caller's goal", own.Rows, err)
	}
}

func TestBenchMistakes(t *testing.T) {
	s := cmdtest.New(t)
	missing := filepath.Join(t.TempDir(), "no", "such.md")
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"--only", "("}, "not a regular expression"},
		{[]string{"--only", "^nothing$"}, "no measure matches"},
		{[]string{"--scale", "huge"}, "use quick, full or tiny"},
		{[]string{"--rounds", "0"}, "above 0"},
		{[]string{"--report", "x.txt"}, "must end in .md"},
		{[]string{"--chart", "x.png"}, "must end in .svg"},
		{[]string{"--report", missing}, platform.NotFound(t, missing)},
		{[]string{"--dsn", "sqlite::memory:"}, "name a file"},
	} {
		s.Fails(2, "", append([]string{"bench"}, c.args...), c.want)
	}
	if out := s.OK("", "bench", "--list"); !strings.Contains(out, "old-snapshot") {
		t.Errorf("bench --list printed\n%s\nwant old-snapshot among the measures", out)
	}
}

func targetOf(tb testing.TB, dsn string) bench.Target {
	tb.Helper()
	target, err := prove.BenchTarget(tb.Context(), dsn)
	if err != nil {
		tb.Fatal(err)
	}
	return target
}

func scaleNamed(tb testing.TB, name string) bench.Scale {
	tb.Helper()
	scale, err := bench.ScaleNamed(name)
	if err != nil {
		tb.Fatal(err)
	}
	return scale
}

// noTables fails if the database has tables.
func noTables(t *testing.T, s *cmdtest.Shell) {
	t.Helper()
	db := openDB(t, s.Env["OUTBOX_DSN"])
	var left int
	if err := db.QueryRowContext(t.Context(), "SELECT count(*) FROM sqlite_schema WHERE name NOT LIKE 'sqlite%'").Scan(&left); err != nil {
		t.Fatal(err)
	}
	if left > 0 {
		t.Errorf("the run left %d tables and indexes behind, want 0", left)
	}
}

var onlyRoundTrips = regexp.MustCompile("^round-trips$")
