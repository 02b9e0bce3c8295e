//go:build !unix

package child

import "errors"

// CanPause reports whether this system can pause a process.
const CanPause = false

// Pause is not supported on this system.
func (p *Process) Pause() error { return errors.ErrUnsupported }

// Resume is not supported on this system.
func (p *Process) Resume() error { return errors.ErrUnsupported }
