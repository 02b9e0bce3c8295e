package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/platform"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// The output and the Markdown and JSON reports of a run agree.
func TestConformanceReports(t *testing.T) {
	s := cmdtest.New(t)
	dir := t.TempDir()
	markdown, asJSON := filepath.Join(dir, "report.md"), filepath.Join(dir, "report.json")
	out := s.OK("", "conformance", "--short", "--seed", "7", "--scenario", "^(Enqueue/RollbackLeavesNothing|Restore/DumpedAndRestored)",
		"--report", markdown, "--report", asJSON)
	if _, last, _ := strings.Cut(out, "(seed 7)\n"); !strings.HasPrefix(last, cli.VersionLine()+" on SQLite 3.") {
		t.Errorf("the counts are followed by %q, want the versions", last)
	}
	if !strings.Contains(out, "1 passed, 0 failed, 1 skipped") || !strings.Contains(out, "(seed 7)") {
		t.Errorf("conformance printed\n%s\nwant 1 passed, 0 failed, 1 skipped and seed 7", out)
	}
	var report conformance.Report
	if err := json.Unmarshal([]byte(cmdtest.ReadFile(t, asJSON)), &report); err != nil {
		t.Fatal(err)
	}
	if report.Seed != 7 || !report.Short || report.Program == "" || report.Began.IsZero() || len(report.Results) != 2 || report.Chosen != 2 {
		t.Errorf("the JSON report is %+v, want a short run with seed 7, its program, its start and 2 results", report)
	}
	var verdicts strings.Builder
	for _, v := range report.Verdicts {
		fmt.Fprintln(&verdicts, v)
	}
	shows(t, verdicts.String(), "1. Atomic", "held in part", "not tried", "without dump and restore")
	shows(t, verdicts.String(), "leave out --scenario", "not applicable")
	if last := "\n\n" + report.Conclusion() + "\n"; !strings.HasSuffix(out, last) {
		t.Errorf("conformance printed\n%s\nwant it to end with%s", out, last)
	}
	text := cmdtest.ReadFile(t, markdown)
	for _, v := range report.Verdicts {
		shows(t, out, conformance.Verdict{Guarantee: v.Guarantee, Outcome: v.Outcome}.String())
		shows(t, text, "| "+v.Guarantee+" | **"+v.Outcome+"** |")
	}
	const durable = "journal_mode=wal, synchronous=2"
	shows(t, strings.Join(report.Durability, ", "), durable)
	shows(t, out, "\ndurability: "+durable+"\n")
	shows(t, text, "- Durability: "+durable+"\n")
	// The command asks for no Go code.
	shows(t, out, "  it dumps and restores the tables\n")
	for _, shown := range []string{out, text} {
		shows(t, shown, ". Beyond this command: a restore")
		if strings.Contains(shown, "without dump and restore") {
			t.Errorf("got\n%s\nwant the restore to be no gap", shown)
		}
	}
	shows(t, text,
		"# Conformance of SQLite", "**Every promise that was tried held**: 1 passed, 0 failed, 0 known to fail, 1 skipped.",
		"- Seed: 7\n", "- Loads: short\n", "| Enqueue/RollbackLeavesNothing | passed |", "set Target.Restore in Go", report.Conclusion())
	if strings.Contains(text, dir) || strings.Contains(text, "sqlite:") {
		t.Errorf("the report shows the DSN:\n%s", text)
	}
}

// A move that nobody has asked for is not tried.
func TestConformanceWithoutAMove(t *testing.T) {
	asJSON := filepath.Join(t.TempDir(), "report.json")
	s := cmdtest.New(t)
	r := s.Run(nil, "conformance", "--json", "--scenario", "^Move/")
	shows(t, s.Run(nil, "conformance", "--scenario", "^Move/", "--report", asJSON).Out, "not tried       to test a move, add --move-to DSN\n")
	for _, text := range []string{r.Out, cmdtest.ReadFile(t, asJSON)} {
		shows(t, text, "without a second database to move to. To close the gap: add --move-to DSN (in Go, Target.MoveTo)")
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
		interrupt(cli.SignalError{Signal: syscall.SIGINT})
		return len(p), nil
	})
	code := cmdtest.InProcess(ctx, nil, firstResult, &said, s.Getenv, []string{"conformance", "--short", "--parallel", "1", "--scenario", "^(Enqueue/RollbackLeavesNothing|Relay/OutageInMidBatch|Soak/)", "--report", asJSON, "--report", markdown})
	if code != cli.ExitSignal+int(syscall.SIGINT) {
		t.Errorf("the interrupted run exited with %d, want the code for SIGINT: %s", code, said.String())
	}
	if n := strings.Count(said.String(), "interrupted by"); n != 1 {
		t.Errorf("the interrupted run said %q, want it to name the signal once", said.String())
	}
	const last = "\nDo not approve this database yet: the run ended after 1 of 3 scenarios, so repeat it and let it finish.\n"
	if !strings.HasSuffix(said.String(), last) {
		t.Errorf("the interrupted run said %q, want it to end with %q", said.String(), last)
	}
	shows(t, cmdtest.ReadFile(t, markdown), last, "let the run finish")
	var report conformance.Report
	if err := json.Unmarshal([]byte(cmdtest.ReadFile(t, asJSON)), &report); err != nil {
		t.Fatal(err)
	}
	if report.Chosen != 3 || len(report.Results) != 1 || report.Results[0].Status != conformance.Passed {
		t.Errorf("the JSON report is %+v, want 3 chosen scenarios and 1 passed result", report)
	}
	shows(t, cmdtest.ReadFile(t, markdown), "**Ended early, with 1 of 3 scenarios done: every promise that was tried held**: 1 passed")
	noTables(t, s)
}

// A scenario that runs out of time has its own mark and exit code.
func TestConformanceInconclusive(t *testing.T) {
	s := cmdtest.New(t)
	markdown := filepath.Join(t.TempDir(), "report.md")
	r := s.Run(nil, "conformance", "--timeout", "1ns", "--scenario", "^(Enqueue/RollbackLeavesNothing|Move/CarriesEverything)$", "--report", markdown)
	if r.Code != 4 || strings.Contains(r.Err, "outbox conformance:") || !strings.HasSuffix(r.Out, "gave no verdict, so do what their lines say and run again.\n") {
		t.Errorf("got %v, want exit code 4 and its reason", r)
	}
	shows(t, r.Out,
		"inconclusive  Enqueue/RollbackLeavesNothing", "1 of 2\n", "To close the gap: raise --timeout", "rerun: ",
		"2 of 2  it needs a second database: add --move-to DSN (in Go, Target.MoveTo)\n", "0 passed, 0 failed, 1 skipped, 1 inconclusive")
	shows(t, cmdtest.ReadFile(t, markdown), "**No promise was broken, but 1 of 2 scenarios were inconclusive**")
	noTables(t, s)
}

func TestConformanceFailsIfNothingWasTried(t *testing.T) {
	r := cmdtest.New(t).Run(nil, "conformance", "--json", "--scenario", "^Restore/")
	if r.Code != 4 || !json.Valid([]byte(r.Out)) || !strings.HasSuffix(r.Err, "nothing was tried, so run the whole suite.\n") {
		t.Errorf("got %v, want exit code 4, pure JSON, and the conclusion on standard error", r)
	}
}

func TestConformanceWarnsOnce(t *testing.T) {
	const warning = "commits are not durable"
	s := cmdtest.New(t)
	s.Env["OUTBOX_DSN"] += "?_synchronous=OFF"
	report := filepath.Join(t.TempDir(), "report.md")
	r := s.Start(nil, nil, "conformance", "--short", "--scenario", "^Enqueue/RollbackLeavesNothing$", "--report", report).Wait()
	if r.Code != 0 || !strings.HasPrefix(r.Out, "warning: "+warning) || strings.Count(r.Out+r.Err, warning) != 1 {
		t.Errorf("got %v, want success after one warning", r)
	}
	shows(t, r.Out, "The warnings at the top limit these verdicts.")
	shows(t, cmdtest.ReadFile(t, report), "Warning: "+warning)
}

func TestConformanceCutsWithoutAnAddressInAURL(t *testing.T) {
	level.Long(t, "runs a scenario on servers")
	for _, engine := range []string{"postgres", "mysql"} {
		t.Run(engine, func(t *testing.T) {
			u := serverURL(t, optin.Servers(t, engine)[0])
			password, _ := u.User.Password()
			dsn := fmt.Sprintf("%s:%s@tcp(%s)%s?%s", u.User.Username(), password, u.Host, u.Path, u.RawQuery)
			if engine == "postgres" {
				t.Setenv("PGHOST", u.Hostname())
				t.Setenv("PGPORT", u.Port())
				u.Host = ""
				dsn = u.String()
			}
			s := cmdtest.With(t, map[string]string{"OUTBOX_DSN": dsn})
			s.Says(0, "conformance --short --scenario ^Relay/HalfOpenConnection$", "1 passed, 0 failed, 0 skipped")
		})
	}
}

func TestConformanceNamesAMissingPrivilege(t *testing.T) {
	level.Long(t, "creates tables for each privilege")
	server := optin.Servers(t, "mysql")[0]
	for _, privilege := range []string{"UPDATE", "DELETE", "TRIGGER"} {
		name := "suite_" + storetest.Random()
		execOn(t, server.DSN, "CREATE DATABASE "+name, "CREATE USER "+name+" IDENTIFIED BY '"+name+"'")
		t.Cleanup(func() { execOn(t, server.DSN, "DROP USER "+name, "DROP DATABASE "+name) })
		execOn(t, server.DSN, "GRANT ALL ON "+name+".* TO "+name, "REVOKE "+privilege+" ON "+name+".* FROM "+name)
		s := cmdtest.With(t, map[string]string{
			"OUTBOX_DSN":    dsns.WithDatabase(dsns.WithUser(server.DSN, name, name), name),
			"OUTBOX_TO_DSN": "sqlite:" + filepath.Join(t.TempDir(), "new.db"),
		})
		r := s.Run(nil, "conformance", "--short", "--scenario", "^Move/CarriesEverything$")
		if r.Code != 1 || r.Out != "" || !strings.Contains(strings.ToUpper(r.Err), privilege) {
			t.Errorf("got %v, want only an error that names %s", r, privilege)
		}
	}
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
		{[]string{"--report", filepath.Join(dir, "no", "such", "report.md")}, platform.NotFound(t, filepath.Join(dir, "no", "such", "report.md"))},
	} {
		s.Fails(2, "", append([]string{"conformance"}, c.args...), c.want)
	}
	// A run that cannot start leaves no report.
	report := filepath.Join(dir, "report.md")
	s.Fails(2, "", []string{"conformance", "--scenario", "^NoSuch/", "--report", report}, "no scenario matches")
	if _, err := os.Stat(report); !os.IsNotExist(err) {
		t.Errorf("a run that could not start wrote %s, want no report", report)
	}
	// A run that cannot start also leaves an existing report unchanged.
	cmdtest.WriteFile(t, report, "of another run")
	said := s.Fails(1, "", []string{"conformance", "--dsn", "sqlite:" + filepath.Join(dir, "no", "such.db"), "--scenario", "^Inbox/", "--report", report}, "unable to open")
	if strings.Count(said, "conformance: ") != 1 {
		t.Errorf("the error is %q, want the command's name once", said)
	}
	if text := cmdtest.ReadFile(t, report); text != "of another run" {
		t.Errorf("a run that could not start changed the report to %q", text)
	}
}

func TestConformanceNamesWhereItMoves(t *testing.T) {
	level.Long(t, "runs scenarios of the conformance suite")
	dir := t.TempDir()
	report := filepath.Join(dir, "report.md")
	cmdtest.New(t).OK("", "conformance", "--short", "--scenario", "^Move/CarriesEverything$", "--move-to", "sqlite:"+filepath.Join(dir, "new.db"), "--report", report)
	if text := cmdtest.ReadFile(t, report); !strings.Contains(text, "- Moves to: SQLite 3.") || !strings.Contains(text, " 1 passed") {
		t.Errorf("the report is\n%s\nwant SQLite as the move's target and 1 passed scenario", text)
	}
}
