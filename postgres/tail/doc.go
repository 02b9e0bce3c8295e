// Package tail wakes relays from PostgreSQL's write-ahead log as soon as a transaction that
// enqueued a message commits. It works for producers in any language, and needs no poll,
// signal or extra statement.
//
//	r, err := relay.New(box, publisher, relay.Config{})
//	...
//	t, err := tail.New(box.DB(), box.Tables(), r.Wake, tail.Config{})
//	...
//	if err := t.Check(ctx); err != nil { // what the server lacks, with the remedy
//		return err
//	}
//	go t.Run(ctx)
//	return r.Run(ctx)
//
// The log only signals when to look. The relay still reads messages from their table and
// handles order, retries, parking and the fence. While the log is unavailable, the relay
// polls as usual. It also polls for retries and delayed messages, which no commit
// announces.
//
// A Tail uses its own temporary replication slot. The server drops the slot when the
// connection ends, so a stopped relay retains no log. A relay that is connected but stalled
// does, up to wal_sender_timeout or max_slot_wal_keep_size. [Watched] reports the lag.
// Monitor the slot, since a Tail has no flush_lsn in pg_stat_replication.
//
// Creating the slot waits for all open transactions that have written, whatever the
// lock_timeout. Before PostgreSQL 14, if the process is killed meanwhile, the slot stays
// until those transactions end. A bulk load into any table delays wake-ups.
//
// A commit reaches the log before queries can see it, so the relay looks again after 5 ms.
// If a synchronous standby takes longer to confirm, set the relay's PollMin to that time.
//
// A Tail needs:
//   - wal_level = logical, or replica from PostgreSQL 19 on;
//   - a user with the REPLICATION attribute;
//   - a pgx pool with direct connections, since poolers do not forward replication;
//   - room in max_wal_senders and max_replication_slots;
//   - a publication (see [Publish]);
//   - a synchronous_standby_names that does not match it (see [ErrSynchronous]).
package tail
