package bench

import (
	"math"
	"slices"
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
	return Figure{Median: percentile(samples, 50), Low: slices.Min(samples), High: slices.Max(samples), Rounds: len(samples)}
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

// percentile returns the interpolated pth percentile.
func percentile(samples []float64, p float64) float64 {
	if len(samples) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(samples))
	at := p / 100 * float64(len(sorted)-1)
	low := int(math.Floor(at))
	high := min(low+1, len(sorted)-1)
	return sorted[low] + (at-float64(low))*(sorted[high]-sorted[low])
}
