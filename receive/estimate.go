package receive

import (
	"time"

	"github.com/outbox-suite/outbox/internal/handling/position"
)

// estimateSpan is how long a source without a count must deliver nothing older than a time, to have caught up to that time.
const estimateSpan = time.Minute

// An estimate stands in for CaughtUp while a source cannot count. It is too weak to date a loss, and serves only
// a consumer with revisions that has started late.
type estimate struct {
	caughtUp time.Time // zero until a span has ended
	began    time.Time // the current span
	oldest   time.Time // the earliest of began and the times when the span's messages were sent
	heard    time.Time // the last call of noteWorking
}

// noteWorking notes that the source works, but has no count.
func (e *estimate) noteWorking(now time.Time) {
	switch {
	case now.Sub(e.heard) > position.ReportSilence: // it may have been stuck
		*e = estimate{began: now, oldest: now}
	case now.Sub(e.began) >= estimateSpan:
		*e = estimate{caughtUp: e.oldest, began: now, oldest: now}
	}
	e.heard = now
}

// noteTaken notes messages from the source. One without a time may have any age.
func (e *estimate) noteTaken(messages []message) {
	for i := 0; i < len(messages) && !e.oldest.IsZero(); i++ {
		sent, _ := time.Parse(time.RFC3339Nano, messages[i].Headers["origintime"])
		if sent.Before(e.oldest) {
			e.oldest = sent
		}
	}
	if e.oldest.Before(e.caughtUp) {
		e.caughtUp = e.oldest
	}
}
