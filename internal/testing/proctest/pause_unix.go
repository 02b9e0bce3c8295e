//go:build unix

package proctest

import (
	"context"
	"errors"
	"syscall"
)

// Pause stops the process and waits until the signal has taken effect.
func (p *Process) Pause(context.Context) error {
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	for {
		_, err := syscall.Wait4(p.cmd.Process.Pid, new(syscall.WaitStatus), syscall.WUNTRACED, nil)
		if !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// Resume continues a paused process.
func (p *Process) Resume(context.Context) error { return p.cmd.Process.Signal(syscall.SIGCONT) }
