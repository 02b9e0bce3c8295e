package dialect

import (
	"context"
	"time"
)

// Partitioner is an optional interface of a Store that can partition the done table by
// day (UTC). Dropping an expired day frees its space. A default partition takes all
// other rows, so a missing day never makes archiving fail. Other operations are
// unaffected.
type Partitioner interface {
	// PartitionSQL returns the DDL that partitions the done table, for a DBA to read or
	// run after Steps.
	PartitionSQL() string
	// PartitionDone partitions the done table, keeping its rows. It returns false if the
	// table was already partitioned. After an error of any class but [Other], calling it
	// again resumes the work. If this server cannot partition the table, the error matches errors.ErrUnsupported.
	PartitionDone(ctx context.Context, db DB) (bool, error)
	// KeepPartitions creates partitions for today and the coming days, and drops those
	// whose rows were all settled at least olderThan ago. It waits about a second at most
	// for each lock, which also bounds the delay for other sessions. On timeout it returns
	// a [Conflict] error; try again later. It does nothing if the table is not partitioned
	// or the user lacks the privilege. Concurrent calls are safe.
	KeepPartitions(ctx context.Context, db DB, olderThan time.Duration) (Partitions, error)
}

// Partitions is the result of KeepPartitions.
type Partitions struct {
	// Partitioned reports whether the done table is partitioned.
	Partitioned bool
	// Made and Dropped count partitions.
	Made, Dropped int
	// Denied reports that nothing changed because the user may not alter the table. Some engines
	// notice that only when they have a partition to create or drop.
	Denied bool
}
