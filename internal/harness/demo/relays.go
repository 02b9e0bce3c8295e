package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

// lease is short, so that another relay soon takes over the killed relay's lanes. The publish timeout
// is long, because a timeout causes duplicates.
const lease = 2 * time.Second

// relays are the running relay processes.
type relays struct {
	*demo
	running []*process
	begun   int
	killed  int
}

// process is one relay.
type process struct {
	name string
	cmd  *exec.Cmd
	log  string        // path of its standard error
	done chan struct{} // closed when it has ended
	err  error         // how it ended, valid after done

	expected chan struct{} // closed before the demo stops or kills the process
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
	p := &process{
		name: name, log: filepath.Join(r.folder, name+".log"),
		done: make(chan struct{}), expected: make(chan struct{}),
	}
	log, err := os.Create(p.log)
	if err != nil {
		return err
	}
	defer log.Close() //nolint:errcheck // the child has its own
	//nolint:gosec // the program is this one
	p.cmd = exec.CommandContext(ctx, r.Program, append([]string{"relay", "--owner", name, "--log-level", "warn"}, args...)...)
	p.cmd.Stderr = log
	p.cmd.Stdout = log
	p.cmd.Env = slices.Concat(withoutOutboxVars(os.Environ()), r.Environ, environ)
	if err := p.cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	go func() {
		p.err = p.cmd.Wait()
		close(p.done)
		select {
		case <-p.expected:
		default:
			fail(fmt.Errorf("%s ended by itself: %w", name, p.failure()))
		}
	}()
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

// failure returns the process's exit status and last output as an error.
func (p *process) failure() error {
	err := p.err
	if err == nil {
		err = errors.New("exit status 0")
	}
	text, readErr := os.ReadFile(p.log)
	if readErr != nil || len(text) == 0 {
		return err
	}
	lines := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	return fmt.Errorf("%w: %s", err, bytes.Join(lines[max(0, len(lines)-3):], []byte(" | ")))
}

// interrupted reports whether the interrupt signal ended the process while it was still starting. The
// relay that replaces the killed one may not be up before the work is done.
func (p *process) interrupted() bool {
	status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	return ok && (status.Signal() == syscall.SIGINT || status.ExitStatus() == 128+int(syscall.SIGINT))
}

func (r *relays) names() []string {
	var names []string
	for _, p := range r.running {
		names = append(names, p.name)
	}
	return names
}

// killOne kills a relay without a warning and returns how many lanes it left
// behind.
func (r *relays) killOne(ctx context.Context, name string) (lanes int, err error) {
	for i, p := range r.running {
		if p.name != name {
			continue
		}
		r.running = append(r.running[:i:i], r.running[i+1:]...)
		close(p.expected)
		if err := p.cmd.Process.Kill(); err != nil {
			return 0, fmt.Errorf("kill %s: %w", name, err)
		}
		<-p.done
		if p.err == nil {
			return 0, fmt.Errorf("kill %s: it exited normally instead", name)
		}
		r.killed++
		return r.lanesOf(ctx, name)
	}
	return 0, fmt.Errorf("kill %s: it does not run", name)
}

// stop stops the relays gracefully.
func (r *relays) stop() error {
	var errs []error
	for _, p := range r.running {
		close(p.expected)
		signal := os.Interrupt
		if runtime.GOOS == "windows" {
			signal = os.Kill // the only signal available
		}
		if err := p.cmd.Process.Signal(signal); err != nil {
			errs = append(errs, fmt.Errorf("stop %s: %w", p.name, err))
		}
	}
	for _, p := range r.running {
		select {
		case <-p.done:
			if p.err != nil && !p.interrupted() && runtime.GOOS != "windows" {
				errs = append(errs, fmt.Errorf("%s did not stop cleanly: %w", p.name, p.failure()))
			}
		case <-time.After(patience):
			errs = append(errs, fmt.Errorf("%s did not stop within %v", p.name, patience))
		}
	}
	if len(errs) == 0 {
		r.running = nil
	}
	return errors.Join(errs...)
}

// kill ends the remaining processes.
func (r *relays) kill() {
	for _, p := range r.running {
		select {
		case <-p.expected:
		default:
			close(p.expected)
		}
		_ = p.cmd.Process.Kill() // it may have ended
		<-p.done
	}
}
