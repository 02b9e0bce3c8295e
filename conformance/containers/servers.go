package containers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/docker"
)

// Environment variables; doc.go says what they mean.
const (
	envRequire    = "OUTBOX_REQUIRE"
	envNetwork    = "OUTBOX_TEST_NETWORK"
	envContainers = "OUTBOX_TEST_CONTAINERS"
)

func envDSN(engine string) string { return "OUTBOX_TEST_" + strings.ToUpper(engine) + "_DSN" }

func envImage(engine, version string) string {
	return "OUTBOX_IMAGE_" + strings.ToUpper(engine) + "_" + strings.NewReplacer(".", "_", "-", "_").Replace(version)
}

// programs are the names that OUTBOX_REQUIRE may list besides engines. A test that needs a program looks for it itself.
var programs = []string{
	"artemis", "chromium", "docker", "fish", "java", "jq", "kafka", "mandoc", "moto", "node", "python", "pgbouncer", "promtool", "rabbitmq", "redis-server", "redpanda", "systemd-analyze", "zsh",
	"citus", "clusters", "dump-tools", "go-image", "history", "oracle-standin", "pg_ctl", "pubsub-emulator", "redis-6", "redis-8", "routines", "sqlserver-standin",
}

// A fleet holds this process's servers for one engine.
type fleet struct {
	once    sync.Once
	servers []*Server
	notRun  []string // the reason for each listed version that was not started
	err     error    // an unexpected setup failure
}

var (
	mainRuns atomic.Bool
	mu       sync.Mutex
	fleets   = map[string]*fleet{}
)

// Main runs the tests of a package that calls [Servers], removes the containers that
// Servers started, and returns the status to exit with.
func Main(m *testing.M) int {
	mainRuns.Store(true)
	status := m.Run()
	if err := terminateAll(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "containers:", err)
		return max(status, 1)
	}
	return status
}

func terminateAll(ctx context.Context) error {
	mu.Lock()
	defer mu.Unlock()
	var errs []error
	for _, f := range fleets {
		for _, s := range f.servers {
			if s.CanRestart() {
				errs = append(errs, s.Terminate(ctx))
			}
		}
	}
	clear(fleets)
	return errors.Join(errs...)
}

// Servers returns the servers to test an engine against: those named in the
// environment, and a container for each listed version whose image Docker can get. The
// first call starts them and all tests share them. It is safe for concurrent use.
//
// It fails the test if a server in OUTBOX_REQUIRE is missing, a named server does not
// answer, or a container does not start. Otherwise, if there is no server, it skips the
// test and says how to provide one.
//
// It panics unless TestMain calls [Main], which removes the containers.
func Servers(tb testing.TB, engine string) []*Server {
	tb.Helper()
	if !mainRuns.Load() {
		panic("containers.Servers needs: func TestMain(m *testing.M) { os.Exit(containers.Main(m)) }")
	}
	if e, ok := engines[engine]; !ok || e.embedded {
		tb.Fatalf("containers: there are no servers of engine %q", engine)
	}

	mu.Lock()
	f := fleets[engine]
	if f == nil {
		f = new(fleet)
		fleets[engine] = f
	}
	mu.Unlock()
	f.once.Do(func() { f.gather(tb.Context(), engine) })

	missing, err := missing(os.Getenv(envRequire), engine, f.servers)
	if err := errors.Join(f.err, err); err != nil {
		tb.Fatalf("containers: %v", err)
	}
	// Keep the text on one line, even if its errors have several.
	why := strings.Join(strings.Fields(strings.Join(f.notRun, "; ")), " ")
	switch remedy := remedy(engine); {
	case len(missing) > 0:
		var have []string
		for _, s := range f.servers {
			have = append(have, s.String())
		}
		tb.Fatalf("%s requires %s, but there is only %q; not run: %q. %s",
			envRequire, strings.Join(missing, " and "), have, why, remedy)
	case len(f.servers) == 0:
		tb.Skipf("not run on %s: %s. %s", engine, why, remedy)
	case why != "":
		tb.Logf("not run on every %s: %s. %s", engine, why, remedy)
	}
	return slices.Clone(f.servers)
}

// gather finds and starts the servers of an engine.
func (f *fleet) gather(ctx context.Context, name string) {
	e := engines[name]
	dsns := strings.Fields(os.Getenv(envDSN(name)))
	for i, dsn := range dsns {
		s := &Server{Engine: name, DSN: dsn, from: envDSN(name)}
		if err := s.check(ctx); err != nil {
			f.err = errors.Join(f.err, fmt.Errorf("%s: DSN %d of %d: %w", envDSN(name), i+1, len(dsns), err))
			continue
		}
		f.servers = append(f.servers, s)
	}
	if len(dsns) == 0 {
		f.notRun = append(f.notRun, envDSN(name)+" is empty")
	}

	images, left, err := chosen(os.Getenv(envContainers), name, e.images)
	if err != nil {
		f.err = errors.Join(f.err, err)
		return
	}
	if left != "" {
		f.notRun = append(f.notRun, left)
	}
	if len(images) == 0 {
		return
	}
	daemon, err := docker.Connect(ctx)
	if err != nil {
		f.notRun = append(f.notRun, err.Error())
		return
	}
	if err := sweep(ctx, daemon); err != nil {
		f.err = errors.Join(f.err, fmt.Errorf("remove containers left over: %w", err))
	}
	for _, image := range images {
		ref := image.ref
		if own := os.Getenv(envImage(name, image.version)); own != "" {
			ref = own
		}
		if err := obtain(ctx, daemon, ref); err != nil {
			f.notRun = append(f.notRun, fmt.Sprintf("image %s is unavailable: %v", ref, err))
			continue
		}
		s, err := startContainer(ctx, daemon, name, image.version, ref)
		if err != nil {
			f.err = errors.Join(f.err, fmt.Errorf("start %s: %w", ref, err))
			continue
		}
		f.servers = append(f.servers, s)
	}
}

// chosen returns the engine's images that OUTBOX_TEST_CONTAINERS selects, and describes
// the rest. An unknown name is an error, since a typo would skip everything.
func chosen(want, engine string, images []image) (some []image, left string, err error) {
	want = strings.TrimSpace(want)
	switch want {
	case "":
		return slices.DeleteFunc(slices.Clone(images), func(i image) bool { return i.named }), "", nil
	case "off":
		return nil, envContainers + " is off", nil
	}
	wanted := make(map[string]bool) // keyed by version; "" means all versions
	for entry := range strings.SplitSeq(want, ",") {
		name, version, _ := strings.Cut(strings.TrimSpace(entry), ":")
		if strings.TrimSpace(entry) == "citus" { // its tests start their own containers
			continue
		}
		e, known := engines[name]
		if !known || version != "" && !slices.ContainsFunc(e.images, func(i image) bool { return i.version == version }) {
			return nil, "", fmt.Errorf("%s names %q, which is neither an engine nor one of its versions with a colon before it", envContainers, strings.TrimSpace(entry))
		}
		if name == engine {
			wanted[version] = true
		}
	}
	var out []string
	for _, i := range images {
		switch {
		case wanted[i.version] || wanted[""] && !i.named:
			some = append(some, i)
		case !i.named:
			out = append(out, i.version)
		}
	}
	if len(out) > 0 {
		left = fmt.Sprintf("%s leaves out %s", envContainers, strings.Join(out, " and "))
	}
	return some, left, nil
}

// check connects to a server given by its DSN and reads its version.
func (s *Server) check(ctx context.Context) error {
	e := engines[s.Engine]
	scheme, _, ok := strings.Cut(s.DSN, "://")
	if !ok || !slices.Contains(e.schemes, scheme) {
		// Leave out the DSN, which may hold a password.
		return fmt.Errorf("does not begin with %s://", strings.Join(e.schemes, ":// or "))
	}
	var err error
	s.Version, err = serverVersion(ctx, e, s.DSN)
	return err
}

// missing returns the engine's unsatisfied OUTBOX_REQUIRE entries. An unknown name is
// an error, since a typo would require nothing.
func missing(require, engine string, servers []*Server) ([]string, error) {
	var names []string
	for entry := range strings.SplitSeq(require, ",") {
		entry = strings.TrimSpace(entry)
		if entry == "" {
			continue
		}
		name, version, _ := strings.Cut(entry, ":")
		if slices.Contains(programs, entry) {
			continue
		}
		if _, known := engines[name]; !known {
			return nil, fmt.Errorf("%s names %q; the engines are %s, the programs %s",
				envRequire, name, strings.Join(slices.Sorted(maps.Keys(engines)), ", "), strings.Join(programs, ", "))
		}
		satisfies := func(s *Server) bool {
			return version == "" || s.Version == version || strings.HasPrefix(s.Version, version+".")
		}
		if name == engine && !slices.ContainsFunc(servers, satisfies) {
			names = append(names, entry)
		}
	}
	return names, nil
}

// remedy explains how to provide more servers for an engine's tests.
func remedy(name string) string {
	e := engines[name]
	var images []string
	for _, image := range e.images {
		if image.named {
			continue
		}
		images = append(images, fmt.Sprintf("%s (or what %s names)", image.ref, envImage(name, image.version)))
	}
	return fmt.Sprintf("To run it, name existing servers in %s='%s://user:password@host/database ...', or start Docker and set %s=%s, which runs image %s.",
		envDSN(name), e.schemes[0], envContainers, name, strings.Join(images, " and "))
}
