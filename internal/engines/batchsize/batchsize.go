// Package batchsize sizes the steps of bulk work, so that they fit the limits that a server puts
// on a statement or transaction.
//
// Steps grow again after some that fit, so work now and then runs into the limit again. Turning
// the limit off for our sessions would overrule the administrator, and leak through poolers.
package batchsize

import (
	"context"
	"fmt"
	"sync"

	"github.com/outbox-suite/outbox/dialect"
)

// OverLimit reports whether err, from a call with ctx, says that the call was too large for
// the store's server.
func OverLimit(ctx context.Context, store dialect.Limited, err error) bool {
	if err == nil || ctx.Err() != nil { // a canceled statement may have the same code
		return false
	}
	return store.OverLimit(err)
}

// growAfter is how many steps in a row must fit before their size doubles.
const growAfter = 16

// Size remembers how large a step may be. The zero value allows any size. It is safe for
// concurrent use.
type Size struct {
	mu     sync.Mutex
	most   int // 0 means no limit
	fitted int
}

// Of returns the size of the next step, up to most.
func (s *Size) Of(most int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.most == 0 {
		return most
	}
	return min(most, s.most)
}

// Shrink records that a step of size n was too large.
func (s *Size) Shrink(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n = max(1, n/4)
	if s.most == 0 || n < s.most {
		s.most = n
	}
	s.fitted = 0
}

// Reset allows any size again.
func (s *Size) Reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.most, s.fitted = 0, 0
}

// Fit records that a step of size n succeeded. Only full steps make the size grow.
func (s *Size) Fit(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.most == 0 || n < s.most {
		return
	}
	s.fitted++
	if s.fitted == growAfter {
		s.most, s.fitted = 2*s.most, 0
	}
}

// Do runs one step of size n, up to most. While the step is over the server's limit, Do runs
// it again with a smaller n, down to 1.
func (s *Size) Do(ctx context.Context, store dialect.Limited, most int, do func(n int) error) error {
	for {
		n := s.Of(most)
		err := do(n)
		if err == nil {
			s.Fit(n)
		}
		if !OverLimit(ctx, store, err) {
			return err
		}
		if n <= 1 {
			return fmt.Errorf("%w: even the smallest step is over the server's limit: raise the limit for this user", err)
		}
		s.Shrink(n)
	}
}

// All runs steps of up to most rows, until a step changes fewer rows than its size or limit rows are done. A limit of 0
// means no limit. Both do and All return the number of changed rows, even with an error.
func (s *Size) All(ctx context.Context, store dialect.Limited, most, limit int, do func(n int) (int, error)) (total int, err error) {
	for more := true; more && err == nil && (limit == 0 || total < limit); {
		err = s.Do(ctx, store, most, func(n int) error {
			if limit > 0 {
				n = min(n, limit-total)
			}
			did, err := do(n)
			total, more = total+did, did >= n
			return err
		})
	}
	return total, err
}
