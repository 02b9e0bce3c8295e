//go:build unix

package behavior

import (
	"context"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/releases"
)

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

func TestSameAsReleased(t *testing.T) {
	level.Gate(t, "builds released programs")
	var versions []version // oldest first
	for _, r := range compared() {
		versions = append(versions, build(t, r.Version, r.Checkout(t)))
	}
	versions = append(versions, build(t, "the working tree", releases.WorkingTree(t)))

	t.Run("manual", func(t *testing.T) {
		t.Parallel()
		testManual(t, versions)
	})
	for _, service := range []string{"webhooks", "scheduled"} {
		t.Run(service, func(t *testing.T) { testTimed(t, service, versions) })
	}
	for _, e := range engines {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			for _, server := range containers.Servers(t, e.name) {
				t.Run(server.Version, func(t *testing.T) {
					e.testServices(t, server.DSN, versions)
					t.Run("incidents", func(t *testing.T) { e.testIncidents(t, server.DSN, versions) })
				})
			}
		})
	}
}

func TestFaultsAreOfComparedReleases(t *testing.T) {
	for _, f := range faults {
		if !slices.ContainsFunc(compared(), func(r releases.Release) bool { return r.Version == f.release }) {
			t.Errorf("%s is no longer compared: remove %q from known_test.go", f.release, f.reason)
		}
	}
}

// compared returns the last two releases.
func compared() []releases.Release {
	all := releases.All()
	return all[len(all)-2:]
}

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

// compare observes each version, and checks the facts of each release against those of the working tree, which comes last.
func compare(t *testing.T, versions []version, observe func(version) facts) {
	t.Helper()
	last := len(versions) - 1
	tree := observe(versions[last])
	for _, release := range versions[:last] {
		released := observe(release)
		names := differences(release.name, released, tree)
		for _, name := range withoutFaults(t, release.name, names) {
			t.Errorf("%s\n%16s: %s\n%16s: %s", name, release.name, released[name], versions[last].name, tree[name])
		}
	}
}

// differences names the release's facts that the tree does not keep. A cost may fall, and only the last release limits it.
func differences(release string, released, tree facts) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(released)) {
		kept := released[name] == tree[name]
		if strings.HasSuffix(name, "statements per message") {
			limit, _ := strconv.Atoi(released[name])
			cost, _ := strconv.Atoi(tree[name])
			kept = release != releases.Last().Version || 0 < cost && cost <= limit
		}
		if !kept {
			names = append(names, name)
		}
	}
	return names
}

// withoutFaults removes the differences that the release's faults explain. Each fault of this test must explain one.
func withoutFaults(t *testing.T, release string, names []string) []string {
	t.Helper()
	for _, f := range faults {
		if f.release != release || !regexp.MustCompile(f.test).MatchString(t.Name()) {
			continue
		}
		explains := regexp.MustCompile(f.fact).MatchString
		if !slices.ContainsFunc(names, explains) {
			t.Errorf("the working tree equals %s in %q, but that release is wrong: %s", release, f.fact, f.reason)
		}
		names = slices.DeleteFunc(names, explains)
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
