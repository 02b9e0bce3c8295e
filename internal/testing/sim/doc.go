// Package sim runs real relays on an in-memory engine in virtual time. A seed picks the settings,
// the publisher, the traffic and the faults. Some faults are temporary, and others last while the
// guarantees are checked, progress included. From seed 10¹² on, an operator also pauses, paces and expires.
// Higher ranges add a consumer's backlog, noisy tenants, and instances that only their own commits wake.
//
//	go test ./internal/testing/sim                              # fixed seeds
//	OUTBOX_SIM=10000 go test ./internal/testing/sim -run Fresh  # new ones
//	OUTBOX_SIM_SEED=42 go test ./internal/testing/sim -run Fresh -v
//
// A seed repeats its run exactly. The bounds of progress are those of the manual's guarantee 9, and a
// test keeps the two equal.
package sim
