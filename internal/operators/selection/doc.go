// Package selection fixes the messages that an operator's command acts on, and then changes exactly those.
//
// Relays move messages while a command runs, and the command's own steps make others match. So a command first
// lists all matches into a [Set], and changes nothing until the list is complete. The list is read in short
// transactions, because a long one would slow the relays. Some replays need no list, because a cursor fixes their messages.
//
// A bound on pos could not replace the list, because it does not stop a row from changing its state. The list is
// not kept in a table, because that would make a dry run write.
//
// # Files
//
//   - source.go reads an outbox in pages. Package sqlrepair has the statements.
//   - filter.go checks the conditions that a store does not, and list.go lists parked messages by them. headers.go validates a filter's headers.
//   - near.go notes the headers that nearly match.
//   - letters.go reads what a receiver says about an undecodable message, and redecode.go helps it to decode one again.
//   - window.go searches the done table in short statements, and published.go lists it. onekey.go sorts the rows of a key.
//   - set.go holds the selected messages in order.
//   - waiting.go selects for a requeue or a discard, and change.go carries it out.
//   - plan.go is where a replay starts. It decides whether the replay needs a list, which done.go selects.
//   - run.go paces a replay's steps, and position.go encodes where to resume.
//   - replay.go replays one step of a list, or undoes a discard. copy.go gives the messages new ids.
//   - newer.go keeps a replay with new ids from leaving a key in an old state, and members.go finds the keys' messages for it.
//   - kept.go finds out whether the done table still has all of a replay's span.
//   - order.go counts what a command does to the order of keys, and keys.go searches the tables for that.
//   - passed.go leaves out the messages whose keys have gone on, and undo.go also those that have expired.
//   - edit.go reads and stores the contents of edits, in steps of bounded size.
//   - rest.go finds out whether a message can be edited, and overdue.go whether it will expire instead of being sent.
//   - notes.go words the warnings, and audit.go shortens a list of ids for the audit log.
package selection
