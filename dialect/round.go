package dialect

import (
	"context"
	"time"
)

// Rounder is an optional interface of a Store that reads or settles several lanes in one
// call, which makes steady traffic cheap. Both methods may leave any lane to [Turn.Ready]
// and [Turn.Settle].
//
// The relay does not look for it through [As], because that would bypass a wrapper's own
// Ready and Settle. A wrapper must implement both methods to keep them.
type Rounder interface {
	// ReadRound is [Turn.Ready] for several lanes, from one snapshot. Each lane's rows are in
	// seq order and start at its first row that is not skipped. more lists the lanes that may
	// have further rows.
	ReadRound(ctx context.Context, db DB, r Round) (rows []Row, more []int, err error)
	// SettleRound is [Turn.Settle] for the published ready rows of several lanes, in one
	// transaction. It returns the lanes that it settled. It changes nothing in the others,
	// whose lease is lost or whose lane row is locked. It waits for no lane row.
	SettleRound(ctx context.Context, db DB, ttl time.Duration, archive bool, lanes []Delivered) (settled []int, err error)
}

// Round selects the ready rows of several lanes.
type Round struct {
	// Lanes lists each lane once.
	Lanes []int
	// Floors says above which seq each lane is read.
	Floors Floors
	// Skip lists rows that the relay already has. The read leaves them out, and they count
	// against no limit.
	Skip []Ref
	// Rows and Bytes bound each lane's rows. Both are at least 1. Unlike [Limit.Bytes], Bytes
	// is never exceeded, so a lane may return no row.
	Rows  int
	Bytes int64
}

// Delivered lists the ready rows of a lane that the broker has accepted.
type Delivered struct {
	Lease
	Rows []Ref
}
