// Package statusreport gathers what `status`, `health` and the page show. It can visit many outboxes at once, and rank them.
//
// Where to change what:
//
//	condition.go             what the counts say about an outbox
//	warnings.go, lanes.go    warnings, and the advice to add lanes
//	waits.go                 the longest waits
//	controls.go              an outbox's pauses, paces and TTLs
//	explain.go               which waits a pause or a pace explains
//	tenants.go               noisy tenants' backlogs, and the waits that they explain
//	turn.go                  retries that have not failed
//	unknown.go               controls that match no message
//	consumer.go, loss.go     a consumer's receivers, and their losses
//	notice.go                the words for a loss, and its steps
//	subscribers.go           the lag of a producer's subscribers, and their risks
//	outcome.go, receipts.go  what became of a consumer's message
//	words.go                 a consumer's words for relays and publishing
package statusreport

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// width is the number of concurrent visits to one pool, which a relay may share.
const width = 4

// A Server is the state of one pool during a call of [Each].
type Server struct {
	db      *sql.DB
	suspect atomic.Bool // a read has failed since the last ping

	turn chan struct{} // a lock that guards the field down
	down error
}

// Each calls visit for each index of pools and waits for all calls. Pools do not wait for
// each other.
func Each(pools []*sql.DB, visit func(i int, s *Server)) {
	indexes := make(map[*sql.DB][]int)
	for i, db := range pools {
		indexes[db] = append(indexes[db], i)
	}
	var wg sync.WaitGroup
	for db, list := range indexes {
		s := &Server{db: db, turn: make(chan struct{}, 1)}
		var taken atomic.Int64
		for range min(width, len(list)) {
			wg.Go(func() {
				for n := int(taken.Add(1)); n <= len(list); n = int(taken.Add(1)) {
					visit(list[n-1], s)
				}
			})
		}
	}
	wg.Wait()
}

// Ask is like [Within], but fails at once if s is known to be down. A server that does not answer
// thus costs two timeouts, however many outboxes it has.
func Ask[T any](ctx context.Context, s *Server, timeout time.Duration, read func(context.Context) (T, error)) (answer T, err error) {
	if err := s.check(ctx, timeout); err != nil {
		return answer, err
	}
	answer, err = Within(ctx, timeout, read)
	if err != nil {
		s.suspect.Store(true)
	}
	return answer, err
}

// check pings the server after a failure, to find out whether more than one outbox is affected.
func (s *Server) check(ctx context.Context, timeout time.Duration) error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if s.down != nil {
		return s.down
	}
	suspect := s.suspect.Swap(false)
	if suspect {
		_, s.down = Within(ctx, timeout, func(ctx context.Context) (any, error) { return nil, s.db.PingContext(ctx) })
	}
	return s.down
}

// Within returns the result of read, or an error after timeout. Some drivers ignore the
// context, so read may still be running then.
func Within[T any](ctx context.Context, timeout time.Duration, read func(context.Context) (T, error)) (none T, _ error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no answer from the database within %v: check the server, and locks on the tables", timeout))
	defer cancel()
	var answer T
	done := make(chan error, 1)
	go func() {
		var err error
		answer, err = read(ctx)
		done <- err
	}()
	select {
	case err := <-done:
		if err == nil || ctx.Err() == nil {
			return answer, err
		}
	case <-ctx.Done():
	}
	return none, context.Cause(ctx)
}
