// Package relay delivers what the outbox holds: it claims lanes, publishes
// their messages and settles the outcomes.
//
// Any number of relays, in one process or on many machines, may run against one
// outbox. A lane has one owner at a time. No transaction is open and no row is locked
// while a message is being published.
//
// A relay holds the lanes that have work. While it keeps up, it reads them with one statement
// and settles them with one transaction. It leaves lanes to other relays when it is overloaded or
// cannot publish. A relay that loses a lease stops publishing and can change nothing in that lane.
//
// # Outcomes
//
// A [Publisher] reports for each message whether the broker has durably accepted it. A
// failed message is retried with growing delays. After Config.MaxAttempts it is dead and
// waits for an operator. A [Permanent] error makes it dead at once. [Unavailable], [Backpressure] and a
// timeout cost no attempt, and delay the retries of the message's topic. Newer messages of a failed or slow
// message's key wait. Other keys go on.
//
// Each topic, or each [Class] that the publisher names, has its own limit of calls, which falls when they fail.
// A message that ends the process again and again is found by its lane's next owners, and ends up dead.
package relay
