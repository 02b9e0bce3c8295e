//go:build !unix

package proctest

import (
	"errors"
	"os"
)

// Pause is not supported on this system.
func Pause(*os.Process) error { return errors.ErrUnsupported }

// Resume is not supported on this system.
func Resume(*os.Process) error { return errors.ErrUnsupported }
