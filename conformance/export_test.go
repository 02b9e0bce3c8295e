package conformance

import "time"

// Hurry shortens the pause between control writes, so that a wait fails sooner.
func Hurry() { controlPause = 100 * time.Millisecond }

// Small makes the loads of all scenarios as small as they get.
func Small() { small = true }
