package arrows

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/level"
)

const sqliteDriver = "modernc.org/sqlite"

var (
	drivers = []string{
		"github.com/jackc/pgx", "github.com/go-sql-driver/mysql", "github.com/microsoft/go-mssqldb", "github.com/sijms/go-ora",
		"github.com/lib/pq", "github.com/uptrace/bun", sqliteDriver,
	}
	// Containers, a browser and embedded brokers.
	heavy = []string{
		"github.com/testcontainers", "github.com/moby", "github.com/docker", "github.com/chromedp",
		"github.com/nats-io/nats-server", "github.com/twmb/franz-go/pkg/kfake",
	}
)

// go mod tidy follows the tests of every package that a service links, and adds their modules to
// the service's go.sum. So those tests may add no heavy module and no driver, except SQLite in a
// package that has no driver of its own.
func TestImportedPackagesHaveLightTests(t *testing.T) {
	all := list(t, "-test")
	byPath := index(all)
	imported := map[string]bool{}
	for _, p := range all {
		at, _ := folder(p.ImportPath)
		isTest := strings.Contains(at, ".test")
		if public(p) && !isTest && !within(at, []string{"cmd", "conformance/containers"}) {
			for _, dep := range append(p.Deps, p.ImportPath) {
				imported[dep] = true
			}
		}
	}
	for name := range imported {
		own := modules(byPath[name], byPath)
		hasDriver := slices.ContainsFunc(own, func(m string) bool { return within(m, drivers) })
		for _, m := range modules(byPath[name+".test"], byPath) {
			if within(m, slices.Concat(heavy, drivers)) && !slices.Contains(own, m) && (m != sqliteDriver || hasDriver) {
				t.Errorf("the tests of %s link %s: move them to an integration folder or to the module test", name, m)
			}
		}
	}
}

const service = `package main

import (
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/nats-io/nats.go/jetstream"
	_ "github.com/outbox-suite/outbox"
	_ "github.com/outbox-suite/outbox/inbox"
	_ "github.com/outbox-suite/outbox/postgres"
	_ "github.com/outbox-suite/outbox/publish/nats"
	_ "github.com/outbox-suite/outbox/relay"
)

func main() {}
`

func TestGoSumOfAService(t *testing.T) {
	level.Long(t, "runs go mod tidy")
	const limit = 80
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	sums, err := os.ReadFile(filepath.Join(root, "go.sum")) // with these sums, go mod tidy needs no checksum database
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"main.go": service, "go.sum": string(sums)} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, args := range [][]string{
		{"mod", "init", "service"},
		{"mod", "edit", "-require", module + "@v0.0.0", "-replace", module + "=" + root},
		{"mod", "tidy"},
	} {
		if out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput(); err != nil {
			t.Fatalf("go %q: %v\n%s", args, err, out)
		}
	}
	if sums, err = os.ReadFile("go.sum"); err != nil {
		t.Fatal(err)
	}
	// A real service's go.sum has two more lines for this module, which a replace directive omits here.
	if got := bytes.Count(sums, []byte("\n")) + 2; got > limit {
		t.Errorf("the go.sum of a service with pgx and NATS has %d lines, want at most %d:\n%s", got, limit, sums)
	}
}

// The README's first command runs this program, so a newcomer waits for all that it links.
func TestQuickstartIsLight(t *testing.T) {
	t.Parallel()
	byPath := index(list(t))
	linked := modules(byPath[module+"/examples/quickstart"], byPath)
	if !slices.Contains(linked, sqliteDriver) {
		t.Fatalf("the quickstart links %q, want SQLite among them", linked)
	}
	needed := append(modules(byPath[module+"/sqlite"], byPath), "golang.org/x/text")
	for _, m := range linked {
		if !slices.Contains(needed, m) {
			t.Errorf("the quickstart links %s, which a service on SQLite does not need", m)
		}
	}
}
