// Package dialect is the interface between the outbox and a database engine.
//
// An engine performs operations; it does not hand out SQL. Binding a [Dialect] to a set of
// [Tables] yields a [Store]. Bind renders every statement once, and refuses names that the
// engine cannot quote. After that, only plain data passes to and from the engine.
//
// # Rules every Store keeps
//
//   - Methods take durations, not instants: the database's clock measures leases
//     and delays. The only instants are those read for display.
//   - A Store never retries and never logs; its callers do. Between calls it keeps
//     nothing but hints that make it faster.
//   - Every method is safe for concurrent use.
//   - Every write of a relay carries its [Lease] and changes nothing unless the
//     lane row still holds that owner and epoch. The check locks the lane row
//     first: a check that does not lock is not a fence.
//   - A method that changes several rows does so in one transaction and, when it
//     returns an error, has changed nothing, unless [Dialect.Classify] says
//     [OutcomeUnknown] for that error. Every operation may be repeated after an
//     unknown outcome: the second run does not repeat the first one's changes.
//   - After an error inside a transaction, only Rollback runs on it.
//   - Errors are the driver's own or wrap them, so that errors.As reaches the
//     driver's type. They never contain a payload.
//
// # Head and held rows
//
// A parked row in state retry or dead that holds its key back has the column "blocking" set. Its
// key is blocked: the key's newer messages become held rows, and the row is their head. Every
// transaction that adds or removes parked rows of a key ends by promoting. If the key has held
// rows and no blocking one, the held row with the smallest seq becomes a blocking row in state
// retry, due at once. So a held row always has a head.
package dialect
