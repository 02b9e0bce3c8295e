//go:build !unix

package conformance

import "os"

// canPause reports whether processes can be paused and resumed.
const canPause = false

var pauseSignal, proceedSignal = os.Interrupt, os.Interrupt
