// Package text shortens and formats values, and tells which characters could mislead.
package text

import (
	"crypto/sha256"
	"fmt"
	"math"
	"strings"
)

// Clip shortens s to at most n characters. A shortened string ends in an ellipsis.
func Clip(s string, n int) string {
	if r := []rune(s); len(r) > n {
		return string(r[:n-1]) + "…"
	}
	return s
}

// Fit shortens s to at most n bytes, where n exceeds 64. A shortened string ends in a hash, so different strings stay
// different. Databases hold the results, so they must never change.
func Fit(s string, n int) string {
	if len(s) <= n {
		return s
	}
	head := strings.ToValidUTF8(s[:n-1-2*sha256.Size], "")
	return fmt.Sprintf("%s#%x", head, sha256.Sum256([]byte(s)))
}

// Group puts thousands separators into the digits of a whole number, which may have a minus sign.
func Group(digits string) string {
	for i := len(digits) - 3; i > 0 && digits[i-1] != '-'; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// RoundUp returns a round number for the axis of a chart: the smallest of 1, 2, 2.5 or 5 times a
// power of ten that is not below v. The result may fall short of v by the fraction slack.
func RoundUp(v, slack float64) float64 {
	if v <= 0 {
		return 1
	}
	power := math.Pow(10, math.Floor(math.Log10(v)))
	for _, f := range []float64{1, 2, 2.5, 5} {
		if f*power >= v*(1-slack) {
			return f * power
		}
	}
	return 10 * power
}
