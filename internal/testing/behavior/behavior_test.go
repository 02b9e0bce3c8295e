//go:build unix

package behavior

import (
	"context"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/releases"
)

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

func TestSameAsReleased(t *testing.T) {
	level.Gate(t, "builds released programs")
	last := releases.Last()
	both := versions{build(t, last.Version, last.Checkout(t)), build(t, "the working tree", releases.WorkingTree(t))}

	for name, test := range map[string]func(*testing.T, versions){"commands": testCommands, "code": testCode, "names": testNames} {
		t.Run("manual's "+name, func(t *testing.T) {
			t.Parallel()
			test(t, both)
		})
	}
	for _, service := range []string{"webhooks", "scheduled"} {
		t.Run(service, func(t *testing.T) { testTimed(t, service, both) })
	}
	for _, e := range engines {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			for _, server := range optin.Servers(t, e.name) {
				t.Run(server.Version, func(t *testing.T) {
					e.testServices(t, server.DSN, both)
					t.Run("start", func(t *testing.T) { e.testStart(t, server.DSN, both) })
					t.Run("incidents", func(t *testing.T) { e.testIncidents(t, server.DSN, both) })
				})
			}
		})
	}
}

// versions holds the last release and the working tree.
type versions struct{ released, tree version }

// A version is a release or the working tree, with the paths of its files and programs.
type version struct{ name, source, command, services string }

func build(t *testing.T, name, source string) version {
	t.Helper()
	services, err := filepath.Abs("services")
	must(t, err)
	// Unlike a replace directive, a workspace lets the services share compiled packages with the command.
	workspace := t.TempDir()
	call{dir: workspace, env: os.Environ()}.ok(t, "go", "work", "init", services, source)
	return version{name, source, releases.Build(t, source, "./cmd/outbox"), releases.Build(t, workspace, "example.com/services")}
}

// facts holds the results of one version, by name.
type facts map[string]string

// compare observes both versions, and checks that the working tree keeps the release's facts.
func (both versions) compare(t *testing.T, observe func(version) facts) {
	t.Helper()
	released, tree := observe(both.released), observe(both.tree)
	for _, name := range withoutChanges(t, differences(released, tree)) {
		t.Errorf("%s\n%16s: %s\n%16s: %s", name, both.released.name, released[name], both.tree.name, tree[name])
	}
}

// differences names the release's facts that the tree does not keep. A cost may fall.
func differences(released, tree facts) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(released)) {
		kept := released[name] == tree[name]
		if strings.HasSuffix(name, "statements per message") {
			limit, _ := strconv.Atoi(released[name])
			cost, _ := strconv.Atoi(tree[name])
			kept = 0 < cost && cost <= limit
		}
		if !kept {
			names = append(names, name)
		}
	}
	return names
}

// A call holds all that a program gets besides its arguments. It inherits no variable, so it finds no other database or broker.
type call struct {
	dir, stdin string
	env        []string
}

type result struct {
	code           int
	stdout, stderr string
}

func (c call) run(t *testing.T, program string, args ...string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = c.dir
	cmd.Env = append([]string{"USER=operator"}, c.env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(c.stdin), &stdout, &stderr
	err := cmd.Run()
	if cmd.ProcessState.ExitCode() < 0 {
		t.Fatalf("%s: %v\n%s", args, err, &stderr)
	}
	return result{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

// ok runs a program that must succeed, and returns its output.
func (c call) ok(t *testing.T, program string, args ...string) string {
	t.Helper()
	r := c.run(t, program, args...)
	if r.code != 0 {
		t.Fatalf("%s exits with %d\n%s%s", args, r.code, r.stdout, r.stderr)
	}
	return r.stdout
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
