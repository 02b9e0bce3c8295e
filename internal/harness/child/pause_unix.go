//go:build unix

package child

import (
	"errors"
	"syscall"
)

// CanPause reports whether this system can pause a process.
const CanPause = true

// Pause freezes the process with SIGSTOP, and waits until the signal has taken effect.
func (p *Process) Pause() error {
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	already := p.paused.Swap(true)
	if already {
		return nil // the system reports a stop only once
	}
	for {
		_, err := syscall.Wait4(p.cmd.Process.Pid, new(syscall.WaitStatus), syscall.WUNTRACED, nil)
		if !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// Resume continues a paused process.
func (p *Process) Resume() error {
	p.paused.Store(false)
	return p.cmd.Process.Signal(syscall.SIGCONT)
}
