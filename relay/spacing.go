package relay

import "time"

const (
	// spacingFactor times a query's duration is the mean time from one to the next, up to Config.maxSpacing.
	spacingFactor = 4
	// spacingBurst is how many queries may follow each other without a pause, so that light traffic never waits.
	spacingBurst = 10
	// While no commits share a query, only spacingTrial queries in each spacingPeriod may pause, to see whether that helps.
	spacingTrial  = 10
	spacingPeriod = 200
)

// spacing makes the commits of heavy traffic share a query, instead of causing one each. It is a token bucket.
//
// The pause follows the query's duration. A fixed one either saves too little on some engines, or multiplies the
// latency on others. A pause gathers nothing if the producer awaits each publish, and would only slow that producer down.
type spacing struct {
	paid time.Time // when the bucket is full again
	next time.Time // the earliest time for the next query

	commits  int // the wake-ups since the last query began
	unshared int // the queries since the last one that served several commits
}

// begin records the start of a query. The next waits for its end, but at most maxShortWait.
func (s *spacing) begin(now time.Time) {
	s.next = now.Add(maxShortWait)
	s.unshared++
	if s.commits > 1 {
		s.unshared = 0
	}
	s.commits = 0
}

// end records the end of a query.
func (s *spacing) end(began, now time.Time, most time.Duration) {
	each := min(spacingFactor*now.Sub(began), most)
	if s.paid.Before(began) {
		s.paid = began
	}
	s.paid = s.paid.Add(each)
	if empty := now.Add(spacingBurst * most); s.paid.After(empty) && !s.pauses() {
		s.paid = empty
	}
	s.next = s.paid.Add(-spacingBurst * most)
}

// pauses reports whether an empty bucket delays the next query.
func (s *spacing) pauses() bool { return s.unshared%spacingPeriod < spacingTrial }
