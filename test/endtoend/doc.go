// Package endtoend tests the path from business transaction to consumer effect, for
// pairs of a real engine and broker. It kills relay and consumer processes, restarts
// both servers, and then compares the effects with the business tables. It contains
// only tests:
//
//	go test -C test ./endtoend
//
// OUTBOX_SEED repeats a run's plan, OUTBOX_FULL=1 makes it longer.
package endtoend
