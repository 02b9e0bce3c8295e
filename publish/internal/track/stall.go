package track

import (
	"sync"
	"time"
)

// remindEvery is the time between two reports about a log that keeps dropping messages.
const remindEvery = time.Hour

// A Stall shows a reader's watcher which batch the reader is storing. That can take hours while the backlog is full, and
// the log may drop the next messages meanwhile. The watcher must report that. The zero value is ready to use.
type Stall[Batch any] struct {
	mu    sync.Mutex
	batch *Batch
	began time.Time

	reportedEnd int64
	reportedAt  time.Time
}

// Begin notes that the reader stores a batch, until it calls end.
func (s *Stall[Batch]) Begin(batch Batch) (end func()) {
	s.set(&batch)
	return func() { s.set(nil) }
}

func (s *Stall[Batch]) set(batch *Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batch, s.began, s.reportedAt = batch, time.Now(), time.Time{}
}

// Since returns the batch that the reader has been storing since before t, or nil.
func (s *Stall[Batch]) Since(t time.Time) *Batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.began.After(t) {
		return nil
	}
	return s.batch
}

// Report calls report for the messages that the log has dropped up to end. During one batch, it does so once an hour, and
// only if more are gone. The reader reports the rest when it goes on.
func (s *Stall[Batch]) Report(end int64, report func() error) error {
	s.mu.Lock()
	due := end != s.reportedEnd && time.Since(s.reportedAt) >= remindEvery
	batch := s.batch
	s.mu.Unlock()
	if !due {
		return nil
	}
	if err := report(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.batch == batch {
		s.reportedEnd, s.reportedAt = end, time.Now()
	}
	return nil
}
