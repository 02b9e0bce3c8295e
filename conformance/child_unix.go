//go:build unix

package conformance

import "syscall"

// canPause reports whether processes can be paused and resumed.
const canPause = true

const (
	pauseSignal   = syscall.SIGSTOP
	proceedSignal = syscall.SIGCONT
)
