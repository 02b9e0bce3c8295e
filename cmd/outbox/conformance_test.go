package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/long"
)

// The Markdown and JSON reports of a run agree.
func TestConformanceReports(t *testing.T) {
	s := cmdtest.New(t)
	dir := t.TempDir()
	markdown, asJSON := filepath.Join(dir, "report.md"), filepath.Join(dir, "report.json")
	out := s.OK("", "conformance", "--short", "--seed", "7", "--scenario", "^(Enqueue/RollbackLeavesNothing|Restore/)",
		"--report", markdown, "--report", asJSON)
	if _, last, _ := strings.Cut(out, "(seed 7)\n"); !strings.HasPrefix(last, versionLine()+" on SQLite 3.") {
		t.Errorf("the report ends with %q, want the versions", last)
	}
	if !strings.Contains(out, "1 passed, 0 failed, 1 skipped") || !strings.Contains(out, "(seed 7)") {
		t.Errorf("the command says:\n%s", out)
	}
	var report conformance.Report
	if err := json.Unmarshal([]byte(cmdtest.ReadFile(t, asJSON)), &report); err != nil {
		t.Fatal(err)
	}
	if report.Seed != 7 || !report.Short || report.Program == "" || report.Began.IsZero() || len(report.Results) != 2 || report.Chosen != 2 {
		t.Errorf("the JSON report is %+v", report)
	}
	text := cmdtest.ReadFile(t, markdown)
	for _, want := range []string{
		"# Conformance of SQLite", "**Every promise that was tried held**: 1 passed, 0 failed, 0 known to fail, 1 skipped.",
		"- Seed: 7\n", "- Loads: short\n", "| Enqueue/RollbackLeavesNothing | passed |", "no flag enables that",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the Markdown report lacks %q:\n%s", want, text)
		}
	}
	if strings.Contains(text, dir) || strings.Contains(text, "sqlite:") {
		t.Errorf("the report shows the DSN:\n%s", text)
	}
}

// An interrupted run reports only its finished scenarios.
func TestConformanceInterrupted(t *testing.T) {
	s := cmdtest.New(t)
	asJSON := filepath.Join(t.TempDir(), "report.json")
	markdown := strings.TrimSuffix(asJSON, "json") + "md"
	ctx, interrupt := context.WithCancelCause(t.Context())
	var said cmdtest.Buffer
	firstResult := writerFunc(func(p []byte) (int, error) {
		interrupt(interrupted{signal: syscall.SIGINT})
		return len(p), nil
	})
	code := cmdtest.InProcess(ctx, nil, firstResult, &said, s.Getenv, []string{"conformance", "--short", "--parallel", "1", "--scenario", "^(Enqueue/RollbackLeavesNothing|Relay/OutageInMidBatch|Soak/)", "--report", asJSON, "--report", markdown})
	if code != exitSignal+int(syscall.SIGINT) {
		t.Errorf("it exits with %d: %s", code, said.String())
	}
	var report conformance.Report
	if err := json.Unmarshal([]byte(cmdtest.ReadFile(t, asJSON)), &report); err != nil {
		t.Fatal(err)
	}
	if report.Chosen != 3 || len(report.Results) != 1 || report.Results[0].Status != conformance.Passed {
		t.Errorf("the JSON report is %+v", report)
	}
	if text := cmdtest.ReadFile(t, markdown); !strings.Contains(text, "**Ended early, with 1 of 3 scenarios done: every promise that was tried held**: 1 passed") {
		t.Errorf("the Markdown report is:\n%s", text)
	}
	noTables(t, s)
}

// A scenario that runs out of time has its own mark and exit code.
func TestConformanceInconclusive(t *testing.T) {
	s := cmdtest.New(t)
	markdown := filepath.Join(t.TempDir(), "report.md")
	r := s.Run(nil, "conformance", "--timeout", "1ns", "--scenario", "^(Enqueue/RollbackLeavesNothing|Move/CarriesEverything)$", "--report", markdown)
	if r.Code != 4 || !strings.Contains(r.Err, "no verdict") {
		t.Errorf("got %v, want exit code 4 and its reason", r)
	}
	for _, want := range []string{
		"inconclusive  Enqueue/RollbackLeavesNothing", "1 of 2\n", "raise --timeout", "rerun: ",
		"2 of 2  it needs a second database: name one with --move-to\n", "0 passed, 0 failed, 1 skipped, 1 inconclusive",
	} {
		if !strings.Contains(r.Out, want) {
			t.Errorf("the output lacks %q:\n%s", want, r.Out)
		}
	}
	if text := cmdtest.ReadFile(t, markdown); !strings.Contains(text, "**No promise was broken, but 1 of 2 scenarios were inconclusive**") {
		t.Errorf("the Markdown report is:\n%s", text)
	}
	noTables(t, s)
}

// A longer --timeout does not help a scenario that the server has refused.
func TestConformanceAdvice(t *testing.T) {
	for _, timedOut := range []bool{false, true} {
		got := advised(conformance.Result{Status: conformance.Inconclusive, TimedOut: timedOut}, engine{}, 4).Reason
		if strings.Contains(got, "--timeout") != timedOut || !strings.Contains(got, "--parallel") {
			t.Errorf("timed out %v: the advice is %q", timedOut, got)
		}
	}
	if got := advised(conformance.Result{Status: conformance.Inconclusive}, engine{}, 1).Reason; strings.Contains(got, "--parallel") {
		t.Errorf("with one scenario at a time the advice is %q", got)
	}
}

func TestConformanceBreaksSilence(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var out, said cmdtest.Buffer
		s := newSuitePrinter(&process{stdout: &out, stderr: &said}, []string{"A/Quick", "B/Slow", "C/Soak"}, true)
		for _, name := range []string{"A/Quick", "B/Slow", "C/Soak"} {
			s.start(name)
		}
		time.Sleep(20 * time.Second)
		s.progress("C/Soak", "halfway")
		if err := s.result(conformance.Result{Name: "A/Quick", Status: conformance.Passed, Took: 20 * time.Second}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(61 * time.Second)
		s.close()
		time.Sleep(time.Hour)
		const want = `passed        A/Quick        20s  1 of 3
1 of 3 done; running B/Slow for 50s, C/Soak for 50s (halfway)
1 of 3 done; running B/Slow for 1m20s, C/Soak for 1m20s (halfway)
`
		if said.String() != want || out.String() != "" {
			t.Errorf("standard error is\n%s\nwant\n%s\nand with --json, standard output is %q", said.String(), want, out.String())
		}
	})
}

// writerFunc is a function as an [io.Writer].
type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestConformanceMistakes(t *testing.T) {
	s := cmdtest.New(t)
	dir := t.TempDir()
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"--soak", "1s", "--scenario", "^Relay/"}, "exclude each other"},
		{[]string{"--soak", "-1s"}, "0 or more"},
		{[]string{"--timeout", "-1s"}, "0 or more"},
		{[]string{"--scenario", "("}, "not a regular expression"},
		{[]string{"--report", filepath.Join(dir, "report.txt")}, "must end in .md or .json"},
		{[]string{"--report", filepath.Join(dir, "no", "such", "report.md")}, "no such file or directory"},
	} {
		s.Fails(2, "", append([]string{"conformance"}, c.args...), c.want)
	}
	// A run that cannot start leaves no report.
	report := filepath.Join(dir, "report.md")
	s.Fails(2, "", []string{"conformance", "--scenario", "^NoSuch/", "--report", report}, "no scenario matches")
	if _, err := os.Stat(report); !os.IsNotExist(err) {
		t.Errorf("a report without a run: %v", err)
	}
	// It also leaves an existing report unchanged.
	cmdtest.WriteFile(t, report, "of another run")
	s.Fails(1, "", []string{"conformance", "--dsn", "sqlite:" + filepath.Join(dir, "no", "such.db"), "--scenario", "^Inbox/", "--report", report}, "unable to open")
	if text := cmdtest.ReadFile(t, report); text != "of another run" {
		t.Errorf("a run that could not start changed the report to %q", text)
	}
}

// The rerun command repeats every option that affected the run.
func TestConformanceRerun(t *testing.T) {
	for _, c := range []struct {
		conformanceRun
		schema, dsn, want string
	}{
		{conformanceRun{}, "", "of the environment", "outbox conformance --seed 5 --scenario '^Relay/A\\+B$'"},
		{conformanceRun{short: true, patience: 90e9}, "it's", "of the environment", `outbox conformance --seed 5 --short --schema 'it'\''s' --patience 1m30s --scenario '^Relay/A\+B$'`},
		{conformanceRun{timeout: 1200e9}, "", "of the environment", `outbox conformance --seed 5 --timeout 20m0s --scenario '^Relay/A\+B$'`},
		{conformanceRun{soak: 600e9}, "", "of the environment", "outbox conformance --seed 5 --soak 10m0s"},
		{conformanceRun{soak: 600e9}, "", "of a flag", "OUTBOX_DSN=… outbox conformance --seed 5 --soak 10m0s"},
	} {
		getenv := func(string) string { return "of the environment" }
		if got := c.rerun(target{schema: c.schema, dsn: c.dsn}, getenv)("Relay/A+B", 5); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestConformanceNamesWhereItMoves(t *testing.T) {
	long.Skip(t)
	dir := t.TempDir()
	report := filepath.Join(dir, "report.md")
	cmdtest.New(t).OK("", "conformance", "--short", "--scenario", "^Move/CarriesEverything$", "--move-to", "sqlite:"+filepath.Join(dir, "new.db"), "--report", report)
	if text := cmdtest.ReadFile(t, report); !strings.Contains(text, "- Moves to: SQLite 3.") || !strings.Contains(text, " 1 passed") {
		t.Errorf("the report is:\n%s", text)
	}
}
