// Package inbox provides deduplication: it drops repeated messages in the consumer's own transaction.
//
// A relay delivers at least once: after a fault a message may arrive again under the
// same id. [Inbox.Handle] records the id in the transaction that applies the message's
// effect. Once that commits, the message is recognised as a duplicate. If the handler
// fails, no record remains.
//
// # What the database needs
//
// The inbox needs one table, PREFIX_inbox, in the database that holds the effects. The
// outbox's migration creates it, so a service that also publishes already has it. A
// service that only consumes runs the same migration, with `outbox migrate` or
// outbox.Outbox.Migrate; the other tables stay empty. Or copy just the inbox table and
// its index from `outbox schema`: [Inbox.Handle] and [Inbox.Check] use nothing else.
// Grant SELECT and INSERT on it, and DELETE for [Inbox.Purge].
//
// # Revisions
//
// If the outbox numbers each key's messages (outbox.Config.Revisions),
// [Inbox.HandleNext] deduplicates by key and revision, and also detects gaps. It keeps
// one row per consumer and key in PREFIX_progress, and needs SELECT, INSERT and UPDATE
// on that table.
//
// # What an effect is
//
// Only writes in the transaction happen exactly once. A handler that calls another
// service or publishes directly does so again on a retry. Enqueue such effects in an
// outbox, in the same transaction.
package inbox
