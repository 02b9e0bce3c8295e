package delivery

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Kind is a way to break a promise. Callers may add their own.
type Kind string

// These are the kinds that [History.Check] finds.
const (
	Lost       Kind = "lost"         // committed, and never arrived
	Unexpected Kind = "unexpected"   // arrived, and never committed
	Forbidden  Kind = "forbidden"    // arrived, though withdrawn
	Repeated   Kind = "duplicated"   // arrived more often than faults explain
	OutOfOrder Kind = "out of order" // first arrived after a later message of its key
	Altered    Kind = "altered"      // arrived with another content
)

// Findings has a sentence for each case of a kind.
type Findings map[Kind][]string

// Add records a case.
func (f Findings) Add(kind Kind, format string, args ...any) {
	f[kind] = append(f[kind], fmt.Sprintf(format, args...))
}

// Merge counts the cases of one kind as those of another.
func (f Findings) Merge(from, into Kind) {
	if len(f[from]) > 0 {
		f[into] = append(f[into], f[from]...)
	}
	delete(f, from)
}

// Kinds returns the kinds that have cases, sorted.
func (f Findings) Kinds() []Kind { return slices.Sorted(maps.Keys(f)) }

// Examples returns the first few cases of a kind.
func (f Findings) Examples(kind Kind) []string { return f[kind][:min(3, len(f[kind]))] }

// Summary has a line for each kind, with its count and examples.
func (f Findings) Summary() (lines []string) {
	for _, kind := range f.Kinds() {
		text := strings.Join(f.Examples(kind), "; ")
		if len(f.Examples(kind)) < len(f[kind]) {
			text += "; …"
		}
		lines = append(lines, fmt.Sprintf("%d %s: %s", len(f[kind]), kind, text))
	}
	return lines
}
