package cli

import (
	"fmt"
	"strconv"
	"strings"
)

// suggestCommand proposes the commands that have word as a keyword, or else one with a similar name.
func (g *Program) suggestCommand(word string) string {
	if strings.HasPrefix(strings.ToLower(word), "env") {
		return fmt.Sprintf(", did you mean %q?", "help "+environmentTopic)
	}
	var meant []string
	for _, c := range g.All() {
		for keyword := range strings.FieldsSeq(c.Keywords) {
			if stem(keyword) == stem(word) {
				meant = append(meant, strconv.Quote(c.Name))
			}
		}
	}
	if len(meant) == 0 {
		return Suggestion(word, g.commandNames())
	}
	return fmt.Sprintf(", did you mean %s?", strings.Join(meant, " or "))
}

// stem drops a word's case, separators and plural.
func stem(word string) string {
	word = strings.NewReplacer("-", "", "_", "", " ", "").Replace(word)
	return strings.TrimSuffix(strings.ToLower(word), "s")
}

// Suggestion proposes the entry of names that is closest to name.
func Suggestion(name string, names []string) string {
	best, least := "", 3
	for _, n := range names {
		if d := distance(name, n); d < least || (len(strings.Trim(name, "-")) >= 3 && strings.HasPrefix(n, name)) {
			best, least = n, d
		}
	}
	if best == "" {
		return ""
	}
	return fmt.Sprintf(", did you mean %q?", best)
}

// distance returns the edit distance between a and b.
func distance(a, b string) int {
	if len(a) > 32 {
		return len(a)
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
