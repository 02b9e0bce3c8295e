package conformance

import "time"

// Hurry shortens the pause between control writes, so that a wait fails sooner.
func Hurry() { controlDelay = 100 * time.Millisecond }

// Small reduces the loads of all scenarios to their minimum.
func Small() { small = true }
