// Package control defines what the table PREFIX_control holds. Operators write rules. Relays book their
// share of a pace, confirm the rules that they follow, leave warnings, store their settings, and mark an outbox that handlers serve.
// Package position keeps a consumer's positions in the same table. See docs/internals/decisions.md, 48, 49 and 51.
//
// # Files
//
//   - rule.go stores pauses, rate limits and TTLs, and pace.go the bookings of a rate limit.
//   - shelf.go puts a message on a rule's shelf, and lists the shelves. backlog.go reserves shelves for noisy tenants.
//   - follower.go stores the relays' confirmations, and obedience.go tells from them who follows the rules.
//   - brokers.go tells from the confirmations whether relays publish to different kinds of broker. brokerkind.go names the kinds.
//   - rivals.go finds the relays beside which a new one must not start. settings.go stores the retentions and the destination.
//   - handlers.go stores the mark of a consumer's handlers, which a takeover deletes.
//   - wronghash.go stores the last wrong hash, and retention.go the warning that a relay deletes published messages.
//   - log.go stores that subscribers are enabled, and subscribers.go their progress. readers.go says whom published rows are kept for.
//   - purge.go purges, and unread.go spares what those readers have not read.
//   - types.go stores the types that a consumer's instances handle.
//   - states.go lists the states of the messages that are not done.
package control
