package conformance

import "slices"

// Scenario is one promise and how it is tried.
type Scenario struct {
	// Name is Area/WhatHolds.
	Name string
	// Promise is the sentence that is broken when the scenario fails.
	Promise string
	// Needs are what the scenario cannot do without; none for the core.
	Needs []Need
	// Soak scenarios go on for as long as Target.Soak says.
	Soak bool

	// exclusive keeps other scenarios away from the server meanwhile.
	exclusive bool
	// lanes is how many the scenario's tables have. Default: 8.
	lanes int
	run   func(t *trial)
}

// alone reports whether the scenario needs the target's server to itself. A soak does only if
// it may stop the server.
func (s *Scenario) alone(target *Target) bool {
	return s.exclusive && (!s.Soak || target.Stop != nil || target.Kill != nil)
}

// Scenarios returns all scenarios, in the order in which they are listed.
func Scenarios() []Scenario { return slices.Clone(scenarios()) }

// scenarios is the one table. Each area has a file of its own.
func scenarios() []Scenario {
	return slices.Concat(
		schemaScenarios,
		enqueueScenarios,
		contentScenarios,
		deliveryScenarios,
		retryScenarios,
		outageScenarios,
		progressScenarios,
		turnScenarios,
		slowScenarios,
		fenceScenarios,
		operatorScenarios,
		auditScenarios,
		viewScenarios,
		fitScenarios,
		faultScenarios,
		cutScenarios,
		serverScenarios,
		clockScenarios,
		storeScenarios,
		consumerScenarios,
		revisionScenarios,
		keepScenarios,
		moveScenarios,
		pollScenarios,
		soakScenarios,
	)
}
