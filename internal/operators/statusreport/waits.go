package statusreport

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// Waits is the result of [outbox.Outbox.Waits].
type Waits []outbox.Wait

// Oldest returns the longest wait, or the zero value.
func (w Waits) Oldest() outbox.Wait {
	if len(w) == 0 {
		return outbox.Wait{}
	}
	return w[0]
}

// Which describes the oldest message, for example as `ready, topic "orders"`.
func (w Waits) Which() string {
	oldest := w.Oldest()
	if oldest.Topic == "" {
		return "ready or overdue"
	}
	return fmt.Sprintf("%s, topic %q", oldest.State, oldest.Topic)
}

// SeeRetries advises the command that shows why the oldest message is in retry.
func (w Waits) SeeRetries() string {
	return "see " + retries(outbox.Filter{Topic: w.Oldest().Topic})
}

// retries suggests the command that lists the retries that match f.
func retries(f outbox.Filter) string { return shell.Suggest("parked", "--state retry "+f.String()) }

// mostNamed is how many topics or relays a sentence names. An outage affects all of them.
const mostNamed = 3

// AlsoLate returns a clause about the topics, other than the oldest, that have waited longer than limit. It
// begins with a semicolon, or is empty.
func (w Waits) AlsoLate(limit time.Duration) string {
	var names []string
	seen := map[string]bool{"": true, w.Oldest().Topic: true}
	for _, one := range w {
		if one.Age > limit && !seen[one.Topic] {
			seen[one.Topic], names = true, append(names, one.Topic)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "; also late: " + quoted(names)
}

// quoted lists the first few names in quotes, and counts the rest.
func quoted(names []string) string {
	var list []string
	for _, name := range names[:min(len(names), mostNamed)] {
		list = append(list, strconv.Quote(name))
	}
	if len(names) > mostNamed {
		list = append(list, fmt.Sprintf("and %d more", len(names)-mostNamed))
	}
	return strings.Join(list, ", ")
}
