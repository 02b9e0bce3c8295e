//go:build unix

package languages

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/test/internal/pythontest"
)

// A language is a folder of examples.
type language struct {
	// name is that of the folder.
	name, extension string
	// command is the interpreter as the README calls it.
	command string
	// packages returns the variables that make the interpreter find its packages. It skips the test if either is missing.
	packages func(t *testing.T) []string
	// consumer and producers are the beginnings of the README's commands.
	consumer  string
	producers []string

	mu        sync.Mutex
	variables []string
}

var (
	python = &language{
		name: "python", extension: ".py", command: "python3",
		packages:  pythonPackages,
		consumer:  "python3 -m flask",
		producers: []string{"python3 producer_postgres.py", "python3 producer_sqlalchemy.py"},
	}
	node = &language{
		name: "node", extension: ".js", command: "node",
		packages:  nodePackages,
		consumer:  "PORT=8000 node",
		producers: []string{"node producer_postgres.js"},
	}
)

func (l *language) folder() string { return filepath.Join("../../examples", l.name) }

func pythonPackages(t *testing.T) []string {
	packages := pythontest.Packages(t, "../../examples/python")
	// Python compiles each module once, and leaves nothing among the examples.
	return []string{"PYTHONPATH=.:" + packages, "PYTHONPYCACHEPREFIX=" + filepath.Join(packages, ".compiled"), "PYTHONDONTWRITEBYTECODE="}
}

func nodePackages(t *testing.T) []string {
	cmd := exec.CommandContext(t.Context(), "node", "-e", "['express', 'mysql2', 'pg', 'standardwebhooks'].forEach((name) => require.resolve(name))")
	cmd.Dir = "../../examples/node"
	if out, err := cmd.CombinedOutput(); err != nil {
		need.Missing(t, "node", fmt.Sprintf("install what examples/node/README.md names: %v\n%s", err, out))
	}
	return []string{"NODE_PATH=node_modules"}
}

// require skips the test unless the interpreter and its packages are there. It returns their variables.
func (l *language) require(t *testing.T) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.variables == nil {
		l.variables = l.packages(t)
	}
	return l.variables
}

// A terminal runs shell commands in a language's folder.
type terminal struct {
	t *testing.T
	*language
	env []string
}

func (l *language) terminal(t *testing.T, env ...string) terminal {
	path := filepath.Dir(cmdtest.Executable) + ":" + os.Getenv("PATH")
	inherited := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "OUTBOX_") })
	return terminal{t, l, slices.Concat(inherited, env, l.require(t), []string{"PATH=" + path})}
}

// readme returns the first of the README's commands that begins so.
func (term terminal) readme(beginning string) string {
	term.t.Helper()
	for line := range strings.Lines(cmdtest.ReadFile(term.t, filepath.Join(term.folder(), "README.md"))) {
		if strings.HasPrefix(line, "    "+beginning) {
			return strings.Trim(line, " &\n")
		}
	}
	term.t.Fatalf("the README has no command that begins with %q", beginning)
	return ""
}

func (term terminal) cmd(ctx context.Context, line string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", "exec env " + line + ` "$@"`, "sh"}, args...)...)
	cmd.Dir, cmd.Env = term.folder(), term.env
	return cmd
}

// run runs a command line with further arguments, and returns its standard output.
func (term terminal) run(line string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(term.t.Context(), await.Patience)
	defer cancel()
	var stderr strings.Builder
	cmd := term.cmd(ctx, line, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", line, err, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// ok is like run, but the command must succeed.
func (term terminal) ok(line string, args ...string) string {
	term.t.Helper()
	out, err := term.run(line, args...)
	check(term.t, err)
	return out
}

// start runs a command until the test ends. A failed test shows its output.
func (term terminal) start(line string) {
	var out cmdtest.Buffer
	cmd := term.cmd(term.t.Context(), line)
	cmd.Stdout, cmd.Stderr = &out, &out
	check(term.t, cmd.Start())
	term.t.Cleanup(func() {
		_ = cmd.Wait() // it was killed
		if term.t.Failed() {
			term.t.Logf("%s printed:\n%s", line, &out)
		}
	})
}
