package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/child"
)

// lease is short, so that another relay soon takes over the killed relay's lanes. The publish timeout
// is long, because a timeout causes duplicates.
const lease = 2 * time.Second

// relays are the running relay processes.
type relays struct {
	*demo
	running []*child.Process
	begun   int
	killed  int
	// watching has a goroutine for each process, which closes its log.
	watching sync.WaitGroup
}

// start starts another relay; fail is called if it ends by itself.
func (r *relays) start(ctx context.Context, fail context.CancelCauseFunc) error {
	args := []string{"--lease", lease.String(), "--workers", "2", "--poll-max", "100ms", "--publish-timeout", patience.String()}
	if r.Broker == nil {
		args = append(args, "--publish", r.publish)
	}
	// The URLs may hold passwords, so keep them out of the process list.
	return r.launch(ctx, fail, []string{"OUTBOX_DSN=" + r.dsn, "OUTBOX_PREFIX=" + r.prefix, "OUTBOX_PUBLISH=" + r.publish}, args...)
}

// launch is like start with the given variables and flags.
func (r *relays) launch(ctx context.Context, fail context.CancelCauseFunc, environ []string, args ...string) error {
	r.begun++
	name := fmt.Sprintf("relay-%d", r.begun)
	log, err := os.Create(filepath.Join(r.folder, name+".log")) //nolint:gosec // the demo's own folder
	if err != nil {
		return err
	}
	//nolint:gosec // the program is this one
	cmd := exec.CommandContext(ctx, r.Program, append([]string{"relay", "--owner", name, "--log-level", "warn"}, args...)...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = slices.Concat(withoutOutboxVars(os.Environ()), r.Environ, environ)
	p, err := child.Start(name, cmd)
	if err != nil {
		return errors.Join(err, log.Close())
	}
	r.watching.Go(func() {
		<-p.Done()
		if err := errors.Join(p.Unexpected(), log.Close()); err != nil {
			fail(err)
		}
	})
	r.running = append(r.running, p)
	return nil
}

// withoutOutboxVars returns environ without the outbox's own variables.
func withoutOutboxVars(environ []string) []string {
	var rest []string
	for _, v := range environ {
		if !strings.HasPrefix(v, "OUTBOX_") {
			rest = append(rest, v)
		}
	}
	return rest
}

// interrupted reports whether err says that the interrupt signal ended a relay while it was still
// starting. The relay that replaces the killed one may not be up before the work is done.
func interrupted(err error) bool {
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return false
	}
	status, ok := exit.Sys().(syscall.WaitStatus)
	return ok && (status.Signal() == syscall.SIGINT || status.ExitStatus() == 128+int(syscall.SIGINT))
}

func (r *relays) names() []string {
	var names []string
	for _, p := range r.running {
		names = append(names, p.Name)
	}
	return names
}

// killOne kills a relay without a warning and returns how many lanes it left
// behind.
func (r *relays) killOne(ctx context.Context, name string) (lanes int, err error) {
	i := slices.Index(r.names(), name)
	if i < 0 || r.running[i].Ended() {
		return 0, fmt.Errorf("kill %s: it does not run", name)
	}
	p := r.running[i]
	r.running = slices.Delete(r.running, i, i+1)
	p.Kill()
	if p.ExitCode() == 0 {
		return 0, fmt.Errorf("kill %s: it exited normally instead", name)
	}
	r.killed++
	return r.lanesOf(ctx, name)
}

// stop stops the relays gracefully.
func (r *relays) stop() error {
	for _, p := range r.running {
		p.Stop(os.Interrupt)
	}
	var errs []error
	for _, p := range r.running {
		if err := p.WaitFor(patience); !interrupted(err) {
			errs = append(errs, cmp.Or(p.Unexpected(), err))
		}
	}
	r.running = nil
	return errors.Join(errs...)
}

// kill ends the remaining processes.
func (r *relays) kill() {
	for _, p := range r.running {
		p.Kill()
	}
	r.watching.Wait()
}
