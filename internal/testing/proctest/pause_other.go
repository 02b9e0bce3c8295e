//go:build !unix

package proctest

import (
	"context"
	"errors"
)

// Pause is not supported on this system.
func (p *Process) Pause(context.Context) error { return errors.ErrUnsupported }

// Resume is not supported on this system.
func (p *Process) Resume(context.Context) error { return errors.ErrUnsupported }
