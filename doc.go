// Package outbox implements the transactional outbox for several relational databases.
// A service writes its business change and its message in one local transaction. A
// relay then delivers every committed message to a broker, at least once and in order
// per key.
//
// # Setting up
//
// Open a pool with your engine's package: [github.com/outbox-suite/outbox/postgres],
// [github.com/outbox-suite/outbox/mysql] (also for MariaDB), [github.com/outbox-suite/outbox/sqlite],
// [github.com/outbox-suite/outbox/sqlserver] or [github.com/outbox-suite/outbox/oracle]. The last two have
// never run against a real server. [New] returns an outbox on that pool, and [Outbox.Migrate]
// creates or upgrades its tables:
//
//	db, err := postgres.Open(dsn)
//	...
//	box, err := outbox.New(db, postgres.New(), outbox.Config{})
//	...
//	_, err = box.Migrate(ctx)
//
// If a migration tool creates the tables, call [Outbox.Check] at startup instead.
//
// # Writing
//
// [Outbox.Enqueue] takes the caller's transaction, so a message exists if and only if that
// transaction commits. [Outbox.InTx] begins the transaction, commits it and wakes the relays.
// An [Event] ties a message type to the Go type of its payload. A [Message] can have a
// delay or a deadline, and [Outbox.Cancel] takes back a delayed one.
//
// # Delivering
//
// Nothing is published until a relay runs. Start one in your service with
// [github.com/outbox-suite/outbox/relay], or run the command `outbox relay`. The packages under
// publish connect it to a broker, as [github.com/outbox-suite/outbox/publish/kafka] does. Any number of
// relays may serve one outbox. [github.com/outbox-suite/outbox/shop] serves many outboxes in one process.
//
// [github.com/outbox-suite/outbox/dialect] explains the protocol by which relays claim, publish and settle messages.
//
// # Consuming
//
// After a fault a message may arrive twice, under the same id. Three packages remove
// such duplicates:
//
//   - [github.com/outbox-suite/outbox/consumer] reads from a broker and calls your handlers, so
//     that each message takes effect once, in order per key. Start here.
//   - [github.com/outbox-suite/outbox/receive] only stores incoming messages in an outbox, for a relay to pass on.
//   - [github.com/outbox-suite/outbox/inbox] only records ids, for a service that has its own loop.
//
// # Operating
//
// [Outbox.Stats] counts messages, and [Outbox.Parked] lists those that have failed or must wait.
// [Outbox.Requeue], [Outbox.Discard], [Outbox.Replay] and [Outbox.Purge] act on them, and are
// safe while relays run. [Outbox.As] returns an [Operator], which records its actions in an
// audit, and can also pause a topic or limit its rate.
//
// [github.com/outbox-suite/outbox/ui] is a web page for operators, [github.com/outbox-suite/outbox/telemetry] adds
// metrics and traces, and [github.com/outbox-suite/outbox/move] carries an outbox to another database.
//
// # Order
//
// A key's messages are ordered by seq, a number the database assigns. Concurrent
// producers of one key must take turns. Most already do, because they lock or update
// the aggregate's row. With Config.Revisions the outbox serializes them and numbers
// each key's messages without gaps, so a consumer can detect a missing one.
//
// # Testing
//
// [github.com/outbox-suite/outbox/outboxtest] gives each test its own outbox on SQLite, and a publisher
// that records messages.
//
// The [manual] has a tutorial, the guarantees and a runbook.
//
// [manual]: https://github.com/outbox-suite/outbox/blob/main/docs/README.md
package outbox

// The files follow the reader's task:
//
//   - outbox.go has Config and New, and errors.go the errors.
//   - setup.go migrates the tables and checks them. Problems has the findings of Check, status and the page.
//   - message.go defines messages and typed events, and validates them. followup.go makes stable ids for a handler's messages.
//   - write.go enqueues and cancels messages, and counts revisions.
//   - wake.go wakes relays after a commit.
//   - stats.go counts messages, waits.go shows their ages, and parked.go lists the parked ones. find.go finds them
//     by id or key, and lists the done ones. content.go reads what one carries.
//   - filter.go validates a filter, and converts it for internal/operators/selection.
//   - repair.go requeues and discards messages, and replay.go replays them or undoes a discard. Both yield the type in
//     selection.go, and internal/operators/selection decides what it holds.
//   - edit.go selects edits, and editor.go checks and makes them in batches.
//   - purge.go removes old messages, and erases a key.
//   - subscribers.go enables, lists and removes subscribers.
//   - control.go sets pauses, rate limits and TTLs, which internal/operators/control stores. relays.go lists the
//     relays, and obedience.go awaits them.
//   - receivers.go shows a consumer's receivers, positions.go moves their positions, and takeover.go takes over their outbox.
//   - operator.go records actions in the audit log.
