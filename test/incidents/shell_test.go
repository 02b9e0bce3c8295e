package incidents

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/test/internal/pagetest"
)

// cover returns a section of a page in docs, without its subsections. When the test and its subtests end,
// they must have taken all of its commands. Go is left to internal/testing/manual.
func cover(t *testing.T, page, heading string) *pagetest.Page {
	t.Helper()
	p := section(t, page, heading)
	t.Cleanup(func() {
		someSubtests := strings.Contains(flag.Lookup("test.run").Value.String()+flag.Lookup("test.skip").Value.String(), "/")
		if t.Failed() || t.Skipped() || someSubtests {
			return
		}
		for _, text := range p.Left() {
			if !strings.HasPrefix(strings.TrimSpace(text), "```go") {
				t.Errorf("no test runs this from %q in %s; run it, or say why none can:\n%s", heading, page, text)
			}
		}
	})
	return p
}

// section is like cover for a section that another test covers.
func section(t *testing.T, page, heading string) *pagetest.Page {
	t.Helper()
	level.Long(t, "runs a shop through an incident")
	return pagetest.Section(t, "../../docs/"+page, heading)
}

// connect points $OUTBOX_DSN at a database, as the operator.
func (s *site) connect(db *database) { s.env["OUTBOX_DSN"] = db.dsn(operator) }

// run runs the section's only command that matches, and returns what it printed. It must succeed, and print what the page shows.
func (s *site) run(p *pagetest.Page, pattern string) string {
	s.t.Helper()
	return s.runTo(0, p, pattern)
}

// runTo is like run for a command that must exit with a code.
func (s *site) runTo(code int, p *pagetest.Page, pattern string) string {
	s.t.Helper()
	output, err := s.attempt(code, p.In(s.t).Recipe(pattern))
	must(s.t, err)
	return output
}

// runBlock runs all commands of the blocks in which one matches, and returns what the last one printed.
func (s *site) runBlock(p *pagetest.Page, pattern string) (output string) {
	s.t.Helper()
	for _, r := range p.In(s.t).Recipes(pattern) {
		var err error
		output, err = s.attempt(0, r)
		must(s.t, err)
	}
	return output
}

// runUntil is like runTo, but repeats the command until it does what the page says.
func (s *site) runUntil(code int, p *pagetest.Page, pattern string) (output string) {
	s.t.Helper()
	r := p.In(s.t).Recipe(pattern)
	s.await(r.Text, func() (err error) {
		output, err = s.attempt(code, r)
		return err
	})
	return output
}

// runQuoted runs the section's first command in backquotes that matches. It must succeed.
func (s *site) runQuoted(p *pagetest.Page, pattern string) string {
	s.t.Helper()
	output, err := s.attempt(0, &pagetest.Recipe{Text: p.In(s.t).Says("`(" + pattern + "[^`]*)`")})
	must(s.t, err)
	return output
}

var assignment = regexp.MustCompile(`^(?:export )?(\w+)=(?:'[^']*'|"[^"]*"|\$\(.*\)|\S*)$`)

// attempt runs a page's command. A variable that it sets stays for the later ones.
func (s *site) attempt(want int, r *pagetest.Recipe) (string, error) {
	s.t.Helper()
	line := s.Local(s.t, r.Text)
	if name := assignment.FindStringSubmatch(line); name != nil {
		s.env[name[1]] = s.sh(line + `; printf %s "$` + name[1] + `"`)
		return "", nil
	}
	code, output := s.try(line)
	s.t.Logf("$ %s\n%s", line, output)
	if code != want {
		return output, exitError(line, code, output)
	}
	if lacking := r.Lacks(output); lacking != "" {
		return output, errors.New(line + " does not print the page's line\n" + lacking + "\nbut\n" + output)
	}
	return output, nil
}

// sh runs a command of the test's own, which must succeed. Each of env is NAME=VALUE.
func (s *site) sh(line string, env ...string) string {
	s.t.Helper()
	code, output := s.try(line, env...)
	if code != 0 {
		s.t.Fatal(exitError(line, code, output))
	}
	return output
}

// try is like sh, but returns the exit code. The output has both streams.
func (s *site) try(line string, env ...string) (code int, output string) {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), "bash", "-euo", "pipefail", "-c", line)
	cmd.Dir = s.dir
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "OUTBOX_") || strings.HasPrefix(v, "PG") })
	for name, value := range s.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		must(s.t, err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

func exitError(line string, code int, output string) error {
	return fmt.Errorf("%s exits with %d:\n%s", line, code, output)
}

// await waits until try succeeds. It asks seldom, since commands are dear. It gives up before
// go test's -timeout, which would leave the databases behind and hide the cause.
func (s *site) await(what string, try func() error) {
	s.t.Helper()
	for began := time.Now(); ; time.Sleep(100*time.Millisecond + time.Since(began)/8) {
		err := try()
		if err == nil {
			return
		}
		if end, limited := s.t.Deadline(); time.Since(began) > await.Patience || limited && time.Until(end) < 20*time.Second {
			s.t.Fatalf("waited in vain for %s: %v", what, err)
		}
	}
}
