//go:build unix

package proctest

import (
	"errors"
	"os"
	"syscall"
)

// Pause stops a child process and waits until the signal has taken effect.
func Pause(p *os.Process) error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	for {
		_, err := syscall.Wait4(p.Pid, new(syscall.WaitStatus), syscall.WUNTRACED, nil)
		if !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// Resume continues a paused process.
func Resume(p *os.Process) error { return p.Signal(syscall.SIGCONT) }
