package ciscripts_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// script has the steps a, b and c, and one that runs by name. The variable B holds a command that step b runs, and C is the name of step c.
// The input of step c is the file relay, and those of the other steps are all files.
const script = `set -euo pipefail
prepare() { :; }
work() { echo "$1" >>"$tmp/ran" && echo "output of $1" && eval "${2:-}"; }
for part in options cpu steps results; do source "$CI/$part.sh"; done
go() { :; }
input_files() { [[ ! -e unreadable ]] && { grep --recursive --no-messages '' "${@:-.}" || true; }; }
released=$tmp/released
printf '77\tb\n' >"$released"
trap stop_steps EXIT
step a work a
step b work b 'eval "$B"'
step "$C" work c "" ./relay
by_name mutants step "mutants of relay" work mutants
report`

// A project is a working tree, and the folder of its results.
type project struct {
	*testing.T
	tree, results, nameOfC string
}

func newProject(t *testing.T) project {
	t.Helper()
	t.Parallel()
	return project{t, t.TempDir(), t.TempDir(), "c"}
}

// run runs the script. want lists the steps that must start, and then "passed" or "failed". Step b's
// command is no input.
func (p project) run(want, b string, args ...string) (output string) {
	p.Helper()
	scripts, err := filepath.Abs("../../../.ci")
	if err != nil {
		p.Fatal(err)
	}
	tmp := p.TempDir()
	cmd := exec.CommandContext(p.Context(), "bash", slices.Concat([]string{"-c", script, "long"}, args)...)
	cmd.Dir = p.tree
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "CI=" + scripts, "tmp=" + tmp, "B=" + b, "C=" + p.nameOfC, "OUTBOX_CI_RESULTS=" + p.results}
	out, err := cmd.CombinedOutput()
	verdict := "passed"
	if err != nil {
		verdict = "failed"
	}
	ran, _ := os.ReadFile(filepath.Join(tmp, "ran")) // missing if no step started
	if got := strings.ReplaceAll(string(ran), "\n", " ") + verdict; got != want {
		p.Fatalf("with %q: got %q, want %q:\n%s", args, got, want, out)
	}
	return string(out)
}

// write adds a file to the tree.
func (p project) write(name string) {
	p.Helper()
	if err := os.WriteFile(filepath.Join(p.tree, name), []byte("text"), 0o600); err != nil {
		p.Fatal(err)
	}
}

// keepsLog checks that the results hold step b's output.
func (p project) keepsLog() {
	p.Helper()
	text, err := os.ReadFile(p.results + "/long/b.log")
	if err != nil || !strings.Contains(string(text), "output of b") {
		p.Errorf("the log holds %q, %v; want the step's output", text, err)
	}
}

func TestResumeAfterFailure(t *testing.T) {
	p := newProject(t)
	p.run("a b c failed", "false")
	p.keepsLog()
	p.run("b passed", "", "--resume")
	p.run("passed", "", "--resume")
	p.run("b failed", "false", "B") // a later failure undoes the pass
	p.run("b passed", "", "--resume")
}

func TestResumeAfterInterruption(t *testing.T) {
	p := newProject(t)
	p.run("a b failed", "kill $$; sleep 600")
	p.keepsLog()
	p.run("b c passed", "", "--resume")
}

func TestResumeTriesWhatCouldNotRun(t *testing.T) {
	p := newProject(t)
	p.run("a b c passed", "not_run 'a server is missing'")
	p.run("b passed", "", "--resume")
}

func TestResumeRepeatsWhatHasChanged(t *testing.T) {
	p := newProject(t)
	p.run("a b c passed", "")
	p.write("page")
	p.run("a b passed", "", "--resume")
	p.write("relay")
	p.run("a b c passed", "", "--resume")
	p.tree = t.TempDir() // another clone, with the first files
	p.run("passed", "", "--resume")
}

func TestNoPassIfInputsChangeMeanwhile(t *testing.T) {
	p := newProject(t)
	p.run("b passed", "echo >page", "^b")
	p.run("b passed", "rm page", "^b", "--resume")
	p.run("b passed", "", "^b", "--resume")
	p.run("passed", "", "^b", "--resume")
}

func TestUnknownInputsFailTheStep(t *testing.T) {
	p := newProject(t)
	p.write("unreadable")
	p.run("failed", "", "--resume")
}

func TestReportHasTheLastRelease(t *testing.T) {
	p := newProject(t)
	if out := p.run("a b c passed", ""); !regexp.MustCompile(`(?m) 77 +\d+  b$`).MatchString(out) {
		t.Errorf("the report lacks step b's 77 seconds of the last release:\n%s", out)
	}
}

func TestShards(t *testing.T) {
	p := newProject(t)
	p.run("a passed", "", "^a")
	p.run("c passed", "", "--resume", "--shard", "1/2")
	p.run("b passed", "", "--shard=2/2")
	p.run("passed", "", "--resume")
}

func TestPatternMatchesPackages(t *testing.T) {
	p := newProject(t)
	p.run("c passed", "", "relay")
	p.run("failed", "", "work")
}

func TestStepByName(t *testing.T) {
	p := newProject(t)
	p.run("mutants passed", "", "Mutants")
	p.run("b mutants passed", "", "^b|mutants of")
	p.run("failed", "", "of relay")
}

func TestStepsShareNoRecord(t *testing.T) {
	p := newProject(t)
	p.nameOfC = "./a"
	p.run("failed", "", "--list")
}

func TestArgumentsThatRunNoStep(t *testing.T) {
	p := newProject(t)
	p.run("passed", "", "--list")
	for _, args := range []string{"--shard", "--shard 0/2", "--shard 3/2", "--shard 2", "--resum", "a b", "d"} {
		p.run("failed", "", strings.Fields(args)...)
	}
	p.results = p.tree + "/results"
	p.run("failed", "")
}
