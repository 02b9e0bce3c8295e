package ui

import (
	"html"
	"html/template"
	"regexp"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// Expire makes the timers of all pending orders fire now.
func Expire(p *Page) {
	p.pending.mu.Lock()
	defer p.pending.mu.Unlock()
	for _, o := range p.pending.orders {
		o.expiry.Reset(0)
	}
}

// Selections returns the selections of the pending orders, oldest first.
func (s *site) Selections() (list []*outbox.Selection) {
	s.pending.mu.Lock()
	defer s.pending.mu.Unlock()
	for _, o := range s.pending.orders {
		if o.stage == asked {
			list = append(list, o.selection)
		}
	}
	return list
}

// These are the most orders that a page keeps.
const (
	MaxPending = maxPending
	MaxResults = maxResults
)

// Kept returns the number of kept samples.
func Kept(p *Page) int { return len(p.samples()) }

// Keep adds a sample for each moment.
func Keep(p *Page, moments ...time.Time) {
	for _, at := range moments {
		p.sampler.keep(sample{at: at})
	}
}

// Payload formats a payload for the page.
func Payload(b []byte, show bool) (kind, text string, cut bool) {
	p := payloadOf(b, show)
	return p.Kind, Shown(p.Text), p.Cut
}

// These format text for the page, and read it back.
var (
	Exact, Visible, Lines = exact, visible, lines
	Unmarked              = unmarked
)

// Shown returns the text that a browser shows.
func Shown(markup template.HTML) string {
	return html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(string(markup), ""))
}

// WithoutNumbers returns the key that groups reasons.
var WithoutNumbers = withoutNumbers

// Age formats a duration for the page.
var Age = age

// Rate returns the rows settled per second between two row numbers.
func Rate(from, to int64, apart time.Duration) (float64, bool) {
	at := time.Now()
	return rate(sample{at: at, settled: from}, sample{at: at.Add(apart), settled: to})
}

// Times exposes timesOf.
func Times(done []dialect.Settled, within time.Duration) (settled int64, median, slow time.Duration, timed bool) {
	return timesOf(done, within)
}
