package bench

import (
	"slices"

	"github.com/outbox-suite/outbox/internal/harness/bench/baseline"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// Figure summarizes several rounds.
type Figure struct {
	Median float64 `json:"median"`
	// Low and High are the smallest and the largest sample.
	Low  float64 `json:"low"`
	High float64 `json:"high"`
	// Rounds is the number of samples.
	Rounds int `json:"rounds"`
}

// figure summarizes samples, which must not be empty.
func figure(samples []float64) Figure {
	return Figure{Median: trial.Percentile(samples, 50), Low: slices.Min(samples), High: slices.Max(samples), Rounds: len(samples)}
}

// ratios divides round by round, because noise affects both sides of a round alike. It skips
// rounds whose baseline is 0.
func ratios(ours, base []float64) []float64 {
	var r []float64
	for i := range min(len(ours), len(base)) {
		if base[i] != 0 {
			r = append(r, ours[i]/base[i])
		}
	}
	return r
}

// met returns "yes", "no", or "" if there is no goal.
func met(g baseline.Goal, ours float64, ratio *Figure) string {
	if g == (baseline.Goal{}) {
		return ""
	}
	ok := (g.Least == 0 || ours >= g.Least) && (g.Most == 0 || ours <= g.Most)
	if g.RatioLeast > 0 {
		ok = ok && ratio != nil && ratio.Median >= g.RatioLeast
	}
	if g.RatioMost > 0 {
		ok = ok && ratio != nil && ratio.Median <= g.RatioMost
	}
	if ok {
		return "yes"
	}
	return "no"
}
