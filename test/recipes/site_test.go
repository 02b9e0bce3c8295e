package recipes

import (
	"crypto/tls"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/child"
	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
	"github.com/outbox-suite/outbox/test/internal/pagetest"
	"github.com/outbox-suite/outbox/test/internal/tlstest"
)

// A site is the machine of a page's reader: a folder, an environment, and two databases on PostgreSQL.
type site struct {
	pagetest.Machine

	t             *testing.T
	dir           string
	env           map[string]string
	tls           *tls.Config // for servers; all programs trust its certificate
	shop, billing dbtest.Database

	built    map[string]string // programs, by their source
	enqueued []order
}

func newSite(t *testing.T) *site {
	t.Helper()
	server := optin.Servers(t, "postgres")[0].DSN
	ca, config := cmdtest.Authority(t)
	s := &site{
		t: t, dir: t.TempDir(), tls: config, built: make(map[string]string),
		shop: dbtest.New(t, "postgres", server), billing: dbtest.New(t, "postgres", server),
	}
	// The clouds' libraries know hosts that no page names. A proxy that is not there keeps them on this machine.
	nowhere := freeport.Address(freeport.For(t))
	s.env = map[string]string{
		"HTTP_PROXY": nowhere, "HTTPS_PROXY": nowhere, "NO_PROXY": "", "no_proxy": "", "GCE_METADATA_HOST": nowhere,
		"SSL_CERT_FILE": ca, "AWS_CA_BUNDLE": ca,
	}
	s.outbox(s.shop).OK("", "migrate")
	s.billing.Do(t, "CREATE TABLE invoices (id text, cents bigint, seq bigserial)")
	return s
}

// outbox returns a shell for the test's own commands.
func (s *site) outbox(db dbtest.Database) *cmdtest.Shell {
	return cmdtest.With(s.t, map[string]string{"OUTBOX_DSN": db.DSN})
}

// serveTLS is like Serve, and puts TLS in front of the server.
func (s *site) serveTLS(pattern, address string) {
	s.Serve(pattern, tlstest.Front(s.t, s.tls, address))
}

// local returns a recipe for this machine.
func (s *site) local(text string) string {
	s.t.Helper()
	return s.Local(s.t, text)
}

// command returns a command in the site's folder and environment.
func (s *site) command(name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), name, args...)
	cmd.Dir = s.dir
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "OUTBOX_") })
	for name, value := range s.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}

// run runs a command that must succeed, and returns its standard output.
func (s *site) run(cmd *exec.Cmd) string {
	s.t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

// sh runs a recipe in a shell.
func (s *site) sh(script string) string {
	s.t.Helper()
	return s.run(s.command("sh", "-ec", s.local(script)))
}

// words returns a command's words, as a shell splits and expands them.
func (s *site) words(line string) []string {
	s.t.Helper()
	return strings.Split(strings.TrimSuffix(s.sh(`printf '%s\0' `+line), "\x00"), "\x00")
}

// export runs a line that begins with export.
func (s *site) export(line string) {
	s.t.Helper()
	for _, word := range s.words(line)[1:] {
		name, value, _ := strings.Cut(word, "=")
		s.env[name] = value
	}
}

// parse reads the command of a tool that the test plays itself. It returns the n words before the flags,
// and fails the test at a flag that is not in the set.
func (s *site) parse(line string, n int, flags *flag.FlagSet) []string {
	s.t.Helper()
	words := s.words(line)
	flags.SetOutput(io.Discard)
	if err := flags.Parse(words[n:]); err != nil || flags.NArg() > 0 {
		s.t.Fatalf("the test cannot translate this (error %v, left over %q):\n%s", err, flags.Args(), line)
	}
	return words[:n]
}

// A program is a relay or a consumer: a line of the outbox command, or a function in Go.
type program struct {
	command          string
	source, function string
	env              []string // adds to the site's environment
}

// with returns the program with further variables.
func (p program) with(env ...string) program {
	p.env = slices.Concat(p.env, env)
	return p
}

// start starts a program on a database. A failed test shows its log.
func (s *site) start(p program, db dbtest.Database) *child.Process {
	s.t.Helper()
	var cmd *exec.Cmd
	if p.command != "" {
		cmd = s.command(cmdtest.Executable, s.words(p.command)[1:]...)
	} else {
		cmd = s.command(s.build(p.source), p.function)
	}
	cmd.Env = slices.Concat(cmd.Env, p.env, []string{"OUTBOX_DSN=" + db.DSN})
	process, err := child.Start(p.command+p.function, cmd)
	must(s.t, err)
	s.t.Cleanup(func() {
		process.Kill()
		s.t.Logf("the log of %s:\n%s", process.Name, process.Log())
	})
	return process
}

var function = regexp.MustCompile(`(?m)^func (\w+)\(`)

// build compiles a page's Go with testdata/main.go, and with the event and handler that the pages assume.
func (s *site) build(source string) string {
	s.t.Helper()
	if s.built[source] != "" {
		return s.built[source]
	}
	var functions strings.Builder
	for _, name := range function.FindAllStringSubmatch(source, -1) {
		functions.WriteString(`"` + name[1] + `": ` + name[1] + ",")
	}
	dir := s.t.TempDir()
	build := exec.CommandContext(s.t.Context(), "go", "build", "-buildvcs=false", "-ldflags=-s", "-o", filepath.Join(dir, "page"))
	build.Dir = root // for the versions that users get
	for name, text := range map[string]string{
		"page.go":   "package main\n" + s.local(source) + "\nvar functions = map[string]any{" + functions.String() + "}\n",
		"orders.go": strings.Replace(cmdtest.ReadFile(s.t, root+"/examples/brokers/brokers_test.go"), "\npackage brokers_test", "\npackage main", 1),
		"main.go":   cmdtest.ReadFile(s.t, "testdata/main.go"),
	} {
		build.Args = append(build.Args, cmdtest.WriteFile(s.t, filepath.Join(dir, name), text))
	}
	s.run(build)
	s.built[source] = filepath.Join(dir, "page")
	return s.built[source]
}
