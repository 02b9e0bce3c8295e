// Package frozen reads and writes the forms in which the tables hold more than their columns say. Stored data
// has them, so never change or reword one. Add none either: give a new fact a column.
//
// A stored state is not always the true one. Pass each row through [Decode] before you show it or act on it.
//
//	what                    is stored as                                               see
//
//	expired message         discarded, with the reason "its deadline passed"           row.go
//	  with a last error     the reason "its deadline passed: ", then the error         row.go
//	shelved message         retry, due in 2110 or later; the time names the shelf      row.go, dialect/control.go
//	due time of a discard   the reason "[outbox due] ", then Unix microseconds         row.go
//	recovered discard       "[outbox recovered] " before the reason                    row.go
//	notice of a loss        scheduled in 50 years, with the type "outbox.lost"         row.go, received.go
//	undecodable message     the type "outbox.undecodable"; a relay makes it dead       row.go, received.go
//	erased message          no payload, and "erased" as headers and as reason          internal/engines/sqlstore/sqlkey/
//	relay's note            a fixed reason of a parked message, for the next relay     notes.go
//
//	deadline                the header "expirytime", in RFC 3339                       headers.go
//	original of a copy      the header "replayof"                                      headers.go
//	copy by a catch-up      that header, and an id of version 8                        repeat.go
//	number of edits         the header "outboxedited"                                  headers.go
//	outboxes passed         the header "originvia", with a mark for each               via.go
//	topic from an outbox    the header "originroute"                                   route.go
//	why lost or undecoded   the header "outbox-reason"                                 received.go
//	span of a loss          the notice's payload, in JSON                              internal/operators/statusreport/loss.go
//	undecoded delivery      the header "outbox-delivery", in JSON                      receive/undecodable.go
//	  its first place       the header "outbox-arrival", also of what is decoded       letter.go
//	  its key has gone on   the header "outbox-order"                                  letter.go
//
//	receipt                 an inbox record of the consumer "outbox.received"          received.go
//	subscriber's progress   a receiver's report, of the owner "outbox.subscriber NAME" internal/operators/control/subscribers.go
//	lane that a move holds  the owner "outbox moving to NAME", "outbox moved to NAME"  move.go
//	                        or "outbox moving here"
//
// Other forms are entries of the control table:
//
//	pause, pace or TTL      the kind "rule"           internal/operators/control/rule.go
//	tenant's shelf          a rule                    internal/operators/control/backlog.go
//	booking of a pace       the kind "pace"           internal/operators/control/pace.go
//	relay's confirmation    the kind "relay"          internal/operators/control/follower.go
//	mark of handlers        the entry "handlers"      internal/operators/control/handlers.go
//	retention, destination  the kind "setting"        internal/operators/control/settings.go
//	last wrong hash         the entry "key_hash"      internal/operators/control/wronghash.go
//	gap in the done table   the entry "no_retention"  internal/operators/control/retention.go
//	mark of the purges      the entry "purged"        internal/operators/control/retention.go
//	log for subscribers     the entry "log"           internal/operators/control/log.go
//	last purged row of it   the kind "cut"            internal/operators/control/log.go
//	unfinished partitions   the kind "partitioning"   the engine that converts a table
//	hold on the receivers   the kind "hold"           internal/handling/hold/hold.go
//	consumer's position     the kind "position"       internal/handling/position/table.go
//
// The destination of a tenant's rule begins with NUL and "tenant ".
//
// The forms that every engine must know have their constants in package dialect. An engine's filters and counts
// tell expired and shelved messages apart in SQL; see internal/engines/sqlstore/filter.go and internal/engines/sqlstore/expired.go.
package frozen
