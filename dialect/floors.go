package dialect

import "context"

// Sweeper is an optional interface of a Store whose indexes keep deleted rows while an old snapshot is open. In such
// a store, a scan for ready messages would cross every row settled since the snapshot began. To avoid that, scans
// start above the lane's floor: a seq at or below which nothing is ready and nothing can be added. The relay derives
// floors from two horizons. An engine may use just the lowest floor.
type Sweeper interface {
	// Horizon looks for ready messages whose seq is above the floor of their lane. On a server where floors
	// cannot hold, it returns the zero Horizon, which keeps them at 0.
	Horizon(ctx context.Context, db DB, floors Floors) (Horizon, error)
	// PollAbove is Lanes.Poll for ready messages whose seq is above the floor of their
	// lane.
	PollAbove(ctx context.Context, db DB, owner string, floors Floors, limit int) ([]Candidate, error)
}

// Floors holds each lane's floor, indexed by lane. If Lanes is empty, all floors are 0.
type Floors struct {
	Lanes []int64
	// Server identifies the server that the floors came from. They are valid only on that server,
	// because another may have lost commits and reuse their seqs. Server 0 matches any.
	Server int64
}

// Horizon is a snapshot of the server's writing transactions. Take two horizons, a and then b. If b.Running >=
// a.Begun, every transaction that got a seq up to a.Newest has ended, and b sees its rows.
type Horizon struct {
	// Newest is the highest seq assigned so far.
	Newest int64
	// Begun is a transaction number above those of all transactions that had begun to write.
	Begun int64
	// Running is the number of the oldest transaction that was still writing. It equals Begun if there was none.
	// An engine may leave out transactions that have not written to the ready table.
	Running int64
	// Oldest is the smallest seq that was ready, 0 when none was.
	Oldest int64
	// Server distinguishes this server from one that replaces it. It is 0 if the engine cannot tell servers apart.
	Server int64
	// Sure reports whether the engine tracks every transaction, so that Running and Begun are exact.
	// Otherwise they are estimates. Reads use floors only if Sure is set and Server is not 0. Polls
	// always use floors, because in a poll a wrong floor only delays a message. While
	// an estimate keeps the floors from rising, the relay asks only every five seconds.
	Sure bool
}
