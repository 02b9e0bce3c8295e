// Package sqlroutine manages the stored routines that let programs in any language enqueue messages
// and use the inbox:
//
//	PREFIX_enqueue        enqueues a message whose payload is text or JSON, stored as UTF-8
//	PREFIX_enqueue_bytes  enqueues a message whose payload is bytes
//	PREFIX_cancel         takes back a delayed message, and reports whether it came in time
//	PREFIX_inbox_record   records an id in the inbox, and reports whether it is new
//
// Each engine except SQLite defines them in its file schema/routines.sql. They run in the caller's transaction
// and with the caller's rights. They check what Enqueue, Cancel and the inbox check, and refuse keys
// and ids that a driver has mangled. A refusal reads "outbox: ARGUMENT reason: remedy", and never quotes
// a key, a payload or a header's value.
//
// The routines hold no data and have no schema version. A role may be unable to create them, and
// a dump may leave them out, so only the server's catalog says whether they exist. Each routine
// carries a [Mark], which distinguishes it from a user's routine of the same name.
package sqlroutine
