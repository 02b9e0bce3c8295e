// Package text shortens and formats values for people.
package text

// Clip shortens s to at most n characters. The last one is then an ellipsis.
func Clip(s string, n int) string {
	if r := []rune(s); len(r) > n {
		return string(r[:n-1]) + "…"
	}
	return s
}
