//go:build !unix

package bench

import "time"

// processTime is unsupported on this system.
func processTime() (time.Duration, bool) { return 0, false }
