// Package arrows holds the test that checks each package's imports against the architecture: a
// package may import only lower layers.
package arrows

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/outbox-suite/outbox"

var update = flag.Bool("update", false, "write testdata/modules.golden anew")

// A rule says what the packages of a folder and below it may import, besides the
// standard library and their own folder.
type rule struct {
	folder string   // relative to the module's root; "." is only the root package
	own    []string // folders of this module, including their subfolders
	others []string // third-party modules or packages, or "*" for any that linkBans allows
}

// room is the folder of the command's packages.
const room = "cmd/outbox/internal/"

// rules is ordered: a package gets the first rule whose folder contains it. A package without a rule
// fails the test, so each new folder needs a place in the architecture.
var rules = []rule{
	{folder: "dialect"},
	{folder: "internal/harness/demo", own: []string{".", "dialect", "relay", "inbox", "receive", "consumer", "publish/subscription", "internal"}, others: []string{"github.com/google/uuid"}},
	{folder: "internal/testing", own: []string{"*"}, others: []string{"*"}},
	{folder: "internal/harness/docker", others: []string{"github.com/moby/moby", "github.com/testcontainers/testcontainers-go"}},
	{folder: "internal/harness/freezewatch", own: []string{"relay"}},
	{folder: "internal/harness/scenario"},
	{folder: "internal/harness/child"},
	{folder: "internal/harness/delivery"},
	{folder: "internal/harness/bench", own: []string{".", "dialect", "relay", "internal"}, others: []string{"github.com/google/uuid"}},
	{folder: "internal/harness", own: []string{"dialect", "internal"}},

	// These are the groups in internal, lowest layer first. The root package imports all four, so few of their packages can import it.
	{folder: "internal/helpers/secret", others: []string{"golang.org/x/text"}},
	{folder: "internal/helpers"}, // bench/compare copies it into older trees
	{folder: "internal/engines/optional", own: []string{"dialect"}},
	{folder: "internal/engines", own: []string{"dialect", "internal/helpers"}},
	{folder: "internal/handling", own: []string{".", "dialect", "internal/helpers", "internal/engines"}},
	{folder: "internal/operators", own: []string{".", "dialect", "internal/helpers", "internal/engines", "internal/handling"}, others: []string{"github.com/google/uuid"}},

	{folder: "postgres/tail", own: []string{"dialect", "internal"}, others: []string{"github.com/jackc/pgx/v5", "github.com/jackc/pglogrepl"}},
	{folder: "postgres", own: []string{"dialect", "internal"}, others: []string{"github.com/jackc/pgx/v5"}},
	{folder: "mysql", own: []string{"dialect", "internal"}, others: []string{"github.com/go-sql-driver/mysql"}},
	{folder: "sqlserver", own: []string{"dialect", "internal"}, others: []string{"github.com/microsoft/go-mssqldb"}},
	{folder: "oracle", own: []string{"dialect", "internal"}, others: []string{"github.com/sijms/go-ora/v2"}},
	{folder: "sqlite", own: []string{"dialect", "internal"}, others: []string{"modernc.org/sqlite"}},

	{folder: ".", own: []string{"dialect", "internal"}, others: []string{"github.com/google/uuid"}},
	{folder: "relay", own: []string{".", "dialect", "internal"}, others: []string{"github.com/google/uuid"}},
	{folder: "shop", own: []string{".", "dialect", "relay", "internal"}},
	{folder: "inbox", own: []string{".", "dialect", "internal"}, others: []string{"github.com/google/uuid"}},
	{folder: "move", own: []string{".", "dialect", "internal"}, others: []string{"github.com/google/uuid"}},
	{folder: "receive", own: []string{".", "dialect", "relay", "inbox", "publish/cloudevents", "internal"}, others: []string{"github.com/google/uuid"}},
	{folder: "consumer", own: []string{".", "dialect", "relay", "inbox", "receive", "internal"}},
	{folder: "outboxtest", own: []string{".", "dialect", "relay", "inbox", "consumer", "sqlite", "internal"}, others: []string{"github.com/google/uuid"}},
	{folder: "publish/subscription", own: []string{".", "dialect", "relay", "inbox", "receive", "publish", "internal"}},
	{folder: "publish", own: []string{".", "relay", "receive", "publish", "internal"}, others: []string{"*"}},
	{folder: "telemetry", own: []string{".", "dialect", "relay", "shop", "inbox", "receive", "consumer", "internal"}, others: []string{"go.opentelemetry.io/otel"}},

	{folder: "ui", own: []string{".", "dialect", "internal"}, others: []string{"github.com/google/uuid"}},

	{folder: "conformance/containers", own: []string{"internal"}, others: []string{"*"}},
	{
		folder: "conformance",
		own:    []string{".", "dialect", "relay", "inbox", "receive", "consumer", "move", "outboxtest", "publish/cloudevents", "publish/publishtest", "publish/subscription", "internal"},
		others: []string{"github.com/google/uuid"},
	},

	// These are the command's packages, lowest layer first. Each may import only some of the packages before it.
	{folder: room + "cli", own: []string{".", "internal"}, others: []string{"github.com/google/uuid"}},
	{folder: room + "awsconfig", own: []string{"internal"}, others: []string{"github.com/aws"}},
	{folder: room + "input", own: []string{".", "internal", room + "cli"}, others: []string{"github.com/google/uuid", "golang.org/x/text"}},
	{
		folder: room + "database",
		own:    []string{".", "dialect", "receive", "postgres", "mysql", "sqlserver", "oracle", "sqlite", "internal", room + "cli", room + "awsconfig"},
		others: []string{"github.com/aws", "github.com/jackc/pgx/v5"},
	},
	{
		folder: room + "broker",
		own:    []string{".", "relay", "receive", "publish", "shop", "telemetry", "internal", room + "cli", room + "awsconfig", room + "database"},
		others: []string{"*"},
	},
	{folder: room + "relayflags", own: []string{".", "relay", "receive", "publish/cloudevents", "internal/helpers/timestamp", room + "cli", room + "database"}},
	{
		folder: room + "shopfile",
		own:    []string{".", "relay", "receive", "shop", "publish/cloudevents", "internal", room + "cli", room + "input", room + "database", room + "broker", room + "relayflags"},
		others: []string{"go.yaml.in/yaml/v3"},
	},
	{folder: room + "scope", own: []string{".", "receive", "shop", "internal", room + "cli", room + "database", room + "broker", room + "shopfile"}},
	{
		folder: room + "operate",
		own:    []string{".", "dialect", "move", "receive", "internal", room + "cli", room + "input", room + "database", room + "scope"},
		others: []string{"github.com/google/uuid"},
	},
	{
		folder: room + "serve",
		own: []string{
			".", "dialect", "relay", "receive", "shop", "telemetry", "ui", "postgres/tail", "internal",
			room + "cli", room + "database", room + "broker", room + "relayflags", room + "shopfile", room + "scope",
		},
		others: []string{"*"},
	},
	{
		folder: room + "prove",
		own:    []string{".", "dialect", "conformance", "postgres", "publish", "internal", room + "cli", room + "database", room + "broker", room + "serve"},
		others: []string{"*"},
	},
	{folder: "cmd/outbox", own: []string{"dialect", "conformance"}, others: []string{"golang.org/x/crypto/x509roots/fallback"}},

	{folder: "examples", own: []string{"*"}, others: []string{"*"}},
	{folder: "bench", own: []string{"internal/harness/bench"}},
}

// A linkBan names modules that the packages of some folders must not link, not even indirectly.
type linkBan struct {
	what    string
	modules []string
	except  []string // the folders that may link them
}

var linkBans = []linkBan{
	{
		"testcontainers",
		[]string{"github.com/testcontainers", "github.com/moby", "github.com/docker"},
		[]string{"conformance/containers", "internal/harness/docker", "internal/testing"},
	},
	{
		"a telemetry SDK",
		[]string{"go.opentelemetry.io", "github.com/prometheus"},
		[]string{"telemetry", "cmd", "examples", "conformance/containers", "internal/harness/docker", "internal/testing", "publish"},
	},
	{"the AWS SDK", []string{"github.com/aws"}, []string{"cmd", "publish/sqs", "publish/sns", "publish/internal/amazon"}},
	{
		"a broker client",
		[]string{
			"github.com/nats-io", "github.com/twmb/franz-go", "github.com/segmentio/kafka-go", "github.com/IBM/sarama",
			"github.com/confluentinc", "github.com/Azure/go-amqp", "github.com/rabbitmq", "github.com/redis", "github.com/gomodule/redigo",
		},
		[]string{"publish", "cmd", "examples", "telemetry", "internal/testing"},
	},
}

// A pkg is what go list reports about a package.
type pkg struct {
	ImportPath string
	Imports    []string
	Deps       []string
	GoFiles    []string
	Standard   bool
	Module     *struct{ Path string }
}

// folder returns a package's folder, relative to the module's root.
func folder(importPath string) (string, bool) {
	if importPath == module {
		return ".", true
	}
	return strings.CutPrefix(importPath, module+"/")
}

// within reports whether a path equals one of the roots or is below one of them. The root "." matches only itself.
func within(p string, roots []string) bool {
	return slices.ContainsFunc(roots, func(root string) bool {
		return root == "*" || p == root || strings.HasPrefix(p, root+"/")
	})
}

// violations checks this module's packages in all against rules and linkBans.
func violations(all []pkg) []string {
	byPath := index(all)
	var found []string
	report := func(format string, args ...any) { found = append(found, fmt.Sprintf(format, args...)) }

	for _, p := range all {
		at, ours := folder(p.ImportPath)
		if !ours {
			continue
		}
		i := slices.IndexFunc(rules, func(r rule) bool { return within(at, []string{r.folder}) })
		if i < 0 {
			report("%s has no rule in internal/testing/arrows: say there what it may import", at)
			continue
		}
		r := rules[i]
		for _, imported := range p.Imports {
			to, ours := folder(imported)
			switch {
			case ours && !within(to, append([]string{r.folder}, r.own...)):
				report("%s imports %s", at, to)
			case !ours && !byPath[imported].Standard && !within(imported, r.others):
				report("%s imports %s", at, imported)
			}
		}
		for _, ban := range linkBans {
			if within(at, ban.except) {
				continue
			}
			for _, m := range modules(p, byPath) {
				if within(m, ban.modules) {
					report("%s links %s, which is %s", at, m, ban.what)
				}
			}
		}
	}
	return found
}

// modules returns the paths of the other modules that a package links.
func modules(p pkg, byPath map[string]pkg) []string {
	var paths []string
	for _, dep := range p.Deps {
		if m := byPath[dep].Module; m != nil && m.Path != module {
			paths = append(paths, m.Path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// packages lists the module's packages and their dependencies once for all tests.
var packages = sync.OnceValues(func() ([]byte, error) { return goList() })

// goList runs go list for all packages of the module and their dependencies. It fixes the platform, so
// that the result is the same on every machine.
func goList(flags ...string) ([]byte, error) {
	args := append([]string{"list", "-deps", "-json=ImportPath,Imports,Deps,GoFiles,Standard,Module"}, flags...)
	cmd := exec.CommandContext(context.Background(), "go", append(args, module+"/...")...)
	cmd.Env = append(os.Environ(), "GOOS=linux", "GOARCH=amd64", "CGO_ENABLED=0", "GOFLAGS=")
	cmd.Stderr = os.Stderr
	return cmd.Output()
}

// list returns the packages that goList reports.
func list(t *testing.T, flags ...string) []pkg {
	t.Helper()
	run := packages
	if len(flags) > 0 {
		run = func() ([]byte, error) { return goList(flags...) }
	}
	out, err := run()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []pkg
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var p pkg
		if err := dec.Decode(&p); err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	return all
}

func index(all []pkg) map[string]pkg {
	byPath := map[string]pkg{}
	for _, p := range all {
		byPath[p.ImportPath] = p
	}
	return byPath
}

// public reports whether p is a package of this module that others can import or install.
func public(p pkg) bool {
	at, ours := folder(p.ImportPath)
	return ours && len(p.GoFiles) > 0 && !slices.Contains(strings.Split(at, "/"), "internal") && !within(at, []string{"examples", "bench"})
}

// The harness starts processes and injects faults, so only the suites and the command may link it.
func TestServicesLinkNoHarness(t *testing.T) {
	suites := []string{"cmd", "conformance", "publish/publishtest", "publish/sourcetest"}
	for _, p := range list(t) {
		if at, _ := folder(p.ImportPath); public(p) && !within(at, suites) {
			for _, dep := range p.Deps {
				if within(dep, []string{module + "/internal/harness", module + "/internal/testing"}) {
					t.Errorf("%s links %s", at, dep)
				}
			}
		}
	}
}

func TestArrowsPointDown(t *testing.T) {
	for _, v := range violations(list(t)) {
		t.Error(v)
	}
}

// A service depends on every module that a package links, so a change to the list must be visible in review.
func TestLinkedModules(t *testing.T) {
	const golden = "testdata/modules.golden"
	all := list(t)
	byPath := index(all)
	var b strings.Builder
	b.WriteString("# The modules of others that each package links.\n")
	for _, p := range all {
		if !public(p) {
			continue
		}
		at, _ := folder(p.ImportPath)
		fmt.Fprintf(&b, "\n%s\n", at)
		for _, m := range modules(p, byPath) {
			fmt.Fprintf(&b, "\t%s\n", m)
		}
	}
	// go list orders by dependency, which changes with every new import.
	blocks := strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n\n")
	slices.Sort(blocks[1:])
	got := strings.Join(blocks, "\n\n") + "\n"

	if *update {
		if err := os.WriteFile(golden, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("the linked modules differ from %s. If that is intended: go test ./internal/testing/arrows -update\ngot:\n%s", golden, got)
	}
}

// The rules accept and reject the right imports.
func TestViolations(t *testing.T) {
	third := func(importPath, mod string) pkg {
		return pkg{ImportPath: importPath, Module: &struct{ Path string }{mod}}
	}
	world := []pkg{
		{ImportPath: "context", Standard: true},
		third("github.com/jackc/pgx/v5/stdlib", "github.com/jackc/pgx/v5"),
		third("github.com/nats-io/nats.go/jetstream", "github.com/nats-io/nats.go"),
		third("github.com/testcontainers/testcontainers-go", "github.com/testcontainers/testcontainers-go"),
		third("go.opentelemetry.io/otel/sdk/trace", "go.opentelemetry.io/otel/sdk"),
	}
	for _, c := range []struct{ from, to, want string }{
		{"dialect", "context", ""},
		{"dialect", "github.com/jackc/pgx/v5/stdlib", "dialect imports github.com/jackc/pgx/v5/stdlib"},
		{"dialect", module, "dialect imports ."},
		{"internal/helpers/text", module + "/dialect", "internal/helpers/text imports dialect"},
		{"internal/engines/sqlstore", module + "/internal/operators/control", "internal/engines/sqlstore imports internal/operators/control"},
		{"internal/stray", "context", "internal/stray has no rule in internal/testing/arrows: say there what it may import"},
		{"postgres", module + "/dialect", ""},
		{"postgres", "github.com/jackc/pgx/v5/stdlib", ""},
		{"postgres", module, "postgres imports ."},
		{"postgres", module + "/sqlite", "postgres imports sqlite"},
		{"postgres/schema", module + "/relay", "postgres/schema imports relay"},
		{".", module + "/dialect", ""},
		{".", module + "/postgres", ". imports postgres"},
		{".", module + "/relay", ". imports relay"},
		{".", "github.com/jackc/pgx/v5/stdlib", ". imports github.com/jackc/pgx/v5/stdlib"},
		{"relay", module, ""},
		{"relay", module + "/inbox", "relay imports inbox"},
		{"relay", "github.com/nats-io/nats.go/jetstream", "relay links github.com/nats-io/nats.go, which is a broker client"},
		{"relay", "go.opentelemetry.io/otel/sdk/trace", "relay links go.opentelemetry.io/otel/sdk, which is a telemetry SDK"},
		{"publish/nats", "github.com/nats-io/nats.go/jetstream", ""},
		{"publish/nats", module + "/postgres", "publish/nats imports postgres"},
		{"conformance", module + "/relay", ""},
		{"conformance", module + "/conformance/containers", "conformance links github.com/testcontainers/testcontainers-go, which is testcontainers"},
		{"conformance/containers", "github.com/testcontainers/testcontainers-go", ""},
		{"cmd/outbox", module + "/postgres", "cmd/outbox imports postgres"},
		{room + "database", module + "/postgres", ""},
		{room + "database", module + "/" + room + "serve", room + "database imports " + room + "serve"},
		{"cmd/outbox", "github.com/testcontainers/testcontainers-go", "cmd/outbox links github.com/testcontainers/testcontainers-go, which is testcontainers"},
		{"util", "context", "util has no rule in internal/testing/arrows: say there what it may import"},
	} {
		p := pkg{ImportPath: path.Join(module, c.from), Imports: []string{c.to}, Deps: []string{c.to}}
		if c.to == module+"/conformance/containers" {
			p.Deps = append(p.Deps, "github.com/testcontainers/testcontainers-go")
		}
		found := violations(append(slices.Clone(world), p))
		switch {
		case c.want == "" && len(found) > 0:
			t.Errorf("the rules refuse that %s imports %s, want it allowed: %q", c.from, c.to, found)
		case c.want != "" && !slices.Contains(found, c.want):
			t.Errorf("%s importing %s: got %q, want %q among them", c.from, c.to, found, c.want)
		}
	}
}
