// Package relay delivers what the outbox holds: it claims lanes, publishes
// their messages and settles the outcomes. [github.com/outbox-suite/outbox/dialect] explains that protocol.
//
// Any number of relays, in one process or on many machines, may run against one
// outbox. A lane has one owner at a time. No transaction is open and no row is locked
// while a message is being published.
//
// A relay leases the lanes that have work. While it keeps up, it reads them with one statement
// and settles them with one transaction. It leaves lanes to other relays when it is overloaded or
// cannot publish. A relay that loses a lease stops publishing and can change nothing in that lane.
//
// # Outcomes
//
// A [Publisher] reports for each message whether the broker has durably accepted it. A
// failed message is retried with growing delays. After Config.MaxAttempts it is dead and
// waits for an operator. A [Permanent] error makes it dead at once. [Unavailable], [Backpressure] and a
// timeout cost no attempt, and delay the retries of the message's topic. A [Class] can make timeouts count, as a
// handler's does. Newer messages of a failed or slow message's key wait. Other keys go on.
//
// Each topic, or each [Class] that the publisher names, has its own limit of calls, which falls when they fail.
// A message that ends the process again and again is found by its lane's next owners, and ends up dead.
package relay

// A guide to the files
//
// Begin with driver.step. One goroutine, the driver, owns the state, and decides after each result what to start next.
// Its parts (poller, turns, crashes, batcher, pacer and shelves) are types that cannot see it.
// share.go, read.go, send.go and shelf.go each begin with the reasons why something waits.
//
// What users call:
//
//	relay.go, drain.go, config.go     Run, Drain and their settings
//	publisher.go, errors.go           what a publisher implements and returns
//	wrap.go, order.go, context.go     middleware, which must keep each key's order
//	events.go, log.go, repeats.go     events and their log lines
//	log_budget.go                     which failures get a line of their own
//	ready.go                          when /readyz fails
//
// The state:
//
//	driver.go, loop.go                the steps, their timer and the operations under way
//	lane.go, hold.go                  a lane, and a lane that this relay has claimed
//	item.go, internal/window          a message between its read and its settle
//
// A message's way:
//
//	poller.go, poll.go                when to poll, and the poll
//	wake.go, trust.go                 wake-ups, and when they replace polls
//	turn.go, share.go, peers.go       which relay gets a lane, and for how long
//	keep.go                           how long it keeps an emptied lane
//	lease.go                          claim, renew and release
//	read.go, reader.go, spacing.go    when a lane reads
//	fetch.go, due.go                  the reads of ready and of due messages
//	internal/floors                   the seq at which a read may begin
//	send.go                           which messages get the next call
//	call.go, publish.go               one call of the publisher
//	outcome.go                        whether a message becomes retry, held or dead
//	settle.go, settler.go             when and how outcomes are stored
//
// Failures:
//
//	internal/class, throttle.go       limits of calls, circuit breakers and a broker's quota
//	aside.go                          setting messages aside, so that others can pass
//	recovery.go                       an unreachable broker, and its return
//	crash.go, mark.go                 a message that ends the process
//	pins.go, limits.go                a row that a constraint keeps, and a batch over the server's limit
//	hash.go                           a producer's wrong hash
//	brokers.go, rivals.go             where messages go, and another relay with another destination
//
// Operators' controls:
//
//	rules.go, confirm.go              how a relay learns them, and says so
//	internal/gate, permit.go          what they allow, also while a message waits in a publisher
//	shelf.go, survey.go               shelving messages, and finding them again
//	pace.go, expire.go, clock.go      rate limits and deadlines, by the database's clock
//
// Tenants:
//
//	census.go, internal/tenant        finding the noisy ones
//	tenant.go, backlog.go             shelving their backlogs, and giving them turns
//
// A consumer's handlers:
//
//	handler.go, batch.go              their calls, and forming and splitting batches
//	busy.go                           fewer reads while they are busy
//	scout.go                          looking for other types behind a backlog
//	admit.go, takeover.go             which relays may serve a consumer's outbox
//
// Beside the driver:
//
//	upkeep.go, purge.go               heartbeats, checks and retention
//	abandoned.go                      freeing a dead relay's idle lanes for subscribers
