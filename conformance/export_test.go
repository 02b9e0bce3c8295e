package conformance

// Small makes the loads of all scenarios as small as they get.
func Small() { small = true }
