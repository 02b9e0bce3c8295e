package trial

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/text"
)

// A Side is one side of a comparison.
type Side struct {
	Name string
	// Sample measures once. It always returns the same number of figures.
	Sample func(ctx context.Context) ([]float64, error)
}

// Rounds lets the sides take turns for n rounds, and returns the samples by side, figure and round.
// It calls the optional function begins before each sample.
func Rounds(ctx context.Context, n int, sides []Side, begins func(side string, round int)) ([][][]float64, error) {
	samples := make([][][]float64, len(sides))
	for round := range n {
		for turn := range sides {
			i := (round + turn) % len(sides) // each round starts with a different side
			if begins != nil {
				begins(sides[i].Name, round+1)
			}
			figures, err := sides[i].Sample(ctx)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", sides[i].Name, err)
			}
			if samples[i] == nil {
				samples[i] = make([][]float64, len(figures))
			}
			for j, f := range figures {
				samples[i][j] = append(samples[i][j], f)
			}
		}
	}
	return samples, nil
}

// PerSecond returns the rate of n events in the time that they took.
func PerSecond(n int, took time.Duration) float64 {
	return float64(n) / max(took, time.Nanosecond).Seconds()
}

// Percentile returns the interpolated pth percentile.
func Percentile(samples []float64, p float64) float64 {
	if len(samples) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(samples))
	at := p / 100 * float64(len(sorted)-1)
	low := int(math.Floor(at))
	high := min(low+1, len(sorted)-1)
	return sorted[low] + (at-float64(low))*(sorted[high]-sorted[low])
}

// Number formats v with three significant digits and thousands separators.
func Number(v float64) string {
	abs := math.Abs(v)
	switch {
	case math.IsNaN(v) || math.IsInf(v, 0):
		return "–"
	case v == 0:
		return "0"
	case abs < 1000:
		decimals := max(0, 2-int(math.Floor(math.Log10(abs))))
		s := strconv.FormatFloat(v, 'f', min(decimals, 6), 64)
		if strings.Contains(s, ".") {
			s = strings.TrimRight(strings.TrimRight(s, "0"), ".")
		}
		return s
	}
	digits := strconv.FormatFloat(abs, 'f', 0, 64)
	if n := len(digits); n > 3 {
		step := math.Pow10(n - 3)
		digits = strconv.FormatFloat(math.Round(abs/step)*step, 'f', 0, 64)
	}
	if v < 0 {
		digits = "-" + digits
	}
	return text.Group(digits)
}
