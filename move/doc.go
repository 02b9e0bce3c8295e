// Package move carries an outbox to another database, of the same engine or another, without
// draining it first. docs/switch/porting.md is the manual.
//
// A service often has several outboxes: one that sends, and one for each consumer, whose table prefix is
// the consumer's name. [Plan] and [Run] look only at the one that they are given. Move each, the
// consumers' first, or their waiting messages are never handled. The command outbox move --dry-run
// lists them.
//
// # Protocol
//
// In this package, the source is the outbox that a move leaves, and the target is the one that it fills.
//
//  1. Check. Every row must fit the target, and the user must be able to fence both sides.
//  2. Fence. The move leases all lanes for good, which stops relays, and creates triggers that
//     refuse all other writes. It fences the target first, and then makes sure that it is empty.
//  3. Copy. Each batch commits on the target together with its place in the source.
//  4. Compare. Both sides are read again, and their counts and checksums must agree.
//  5. Decide. One write on the source records that the outbox has left. [Cancel] makes the
//     opposite write, so only one of the two sides can ever open again.
//  6. Open. The target gets the source's pauses, paces and longest ages, a consumer's
//     positions, its subscribers, and the time since which the done table is whole. Its fence is removed after the last lease on the source has run out.
//  7. Forward, if wished. See [Config.Forward].
//
// Each side records the other's identity, so that a copy of one cannot take its place.
//
// Each side keeps its state in a table, PREFIX_move, and every step can be repeated. A process
// claims both sides before it changes anything, and each change checks that claim. So a new
// process can resume at once, and an old one that still runs stops with [ErrTakenOver].
package move

// Where to change what:
//
//	move.go                 the order of the steps
//	config.go               the settings, the progress and the report
//	plan.go                 the checks, and the dry run
//	side.go                 the state that each side stores
//	identity.go             a target that is the source, or would hide it
//	fence.go                stopping relays and writers
//	copy.go, compare.go     the copy, and the checksums of both sides
//	rules.go, positions.go  the control entries that a move carries
//	horizon.go              what the target's done table lacks
//	receivers.go            the reports that tell the target of its consumer
//	subscribers.go          the log that subscribers read, and their progress
//	forward.go              messages that producers write during the move
//	cancel.go               Cancel and Abandon
