package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/child"
)

// A process is a program that a measure has started.
type process struct {
	*child.Process
	pid int
}

// launch starts a program, with additions to the environment.
func launch(env []string, args ...string) (*process, error) {
	cmd := exec.Command(args[0], args[1:]...) //nolint:gosec,noctx // our own programs, which the clean-up still needs
	cmd.Env, cmd.SysProcAttr = append(os.Environ(), env...), detached()
	cmd.WaitDelay = time.Minute // its own children may keep its output open
	p, err := child.Start(fmt.Sprint(args[:2]), cmd)
	if err != nil {
		return nil, fmt.Errorf("%w: run the command in the folder bench/peers", err)
	}
	return &process{p, cmd.Process.Pid}, nil
}

// startLimit allows for the download of Kafka.
const startLimit = 5 * time.Minute

var errFailed = errors.New("the connector has failed")

// until calls try until it returns nil or errFailed. It gives up when the process has ended.
func (p *process) until(ctx context.Context, try func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	for {
		err := try(limited)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case limited.Err() != nil, errors.Is(err, errFailed):
			return p.explain(err)
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-p.Done():
			return p.explain(errors.New("the process has ended"))
		}
	}
}

// during returns a context that ends with the process.
func (p *process) during(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	return p.During(ctx)
}

// explain adds the process's log to err.
func (p *process) explain(err error) error {
	return fmt.Errorf("%w\nthe log of %s:\n%s", err, p.Name, p.Log())
}

// terminate asks the process to stop, and waits until it has.
func (p *process) terminate() error {
	p.Stop(syscall.SIGTERM)
	return p.Wait()
}

func (p *process) kill() {
	if !p.Ended() { // otherwise another process may have its id by now
		killGroup(p.pid)
	}
	p.Kill()
}
