package schemaglob

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// ErrTooComplex means that [Example] gave up.
var ErrTooComplex = errors.New("the patterns are too complex to compare: use fewer wildcards")

// maxStates bounds the search, which can take exponential time.
const maxStates = 2000

// token matches one element of a pattern: a star, or an element that matches one character.
var token = regexp.MustCompile(`(?s)\\.|\[(?:\\.|[^\]])*\]|.`)

// Example returns a shortest name that matches every pattern in the list all and no pattern in the
// list none. It returns "" if there is no such name.
//
// It searches breadth first. A state holds the tokens that each pattern may have reached.
func Example(all, none []string) (string, error) {
	if slices.ContainsFunc(all, func(p string) bool { return apart(p, all[0]) }) {
		return "", nil
	}
	var machines []machine
	alphabet := []rune{'x', '1'}
	for _, p := range slices.Concat(all, none) {
		machines = append(machines, token.FindAllString(p, -1))
		for _, r := range p {
			alphabet = append(alphabet, r, r+1, r-1) // every character range begins and ends at one of these runes
		}
	}
	type state struct {
		name    string
		reached []string
	}
	start := state{}
	for _, m := range machines {
		start.reached = append(start.reached, m.start())
	}
	seen := make(map[string]bool)
	for queue := []state{start}; len(queue) > 0; queue = queue[1:] {
		for i, r := range alphabet {
			if slices.Index(alphabet, r) < i {
				continue
			}
			next, alive, found := state{name: queue[0].name + string(r)}, true, true
			for j, m := range machines {
				reached := m.step(queue[0].reached[j], r)
				next.reached = append(next.reached, reached)
				alive = alive && (j >= len(all) || strings.Contains(reached, "1"))
				found = found && strings.HasSuffix(reached, "1") == (j < len(all))
				if !alive {
					break
				}
			}
			if found {
				return next.name, nil
			}
			if key := strings.Join(next.reached, ""); alive && !seen[key] {
				seen[key], queue = true, append(queue, next)
			}
		}
		if len(seen) > maxStates {
			return "", ErrTooComplex
		}
	}
	return "", nil
}

// apart reports whether two patterns begin with different literal text. Most pairs of patterns do.
func apart(a, b string) bool {
	const special = `*?[\`
	a, b = a[:strings.IndexAny(a+"*", special)], b[:strings.IndexAny(b+"*", special)]
	return !strings.HasPrefix(a, b) && !strings.HasPrefix(b, a)
}

// machine is a pattern's tokens. Its states have a 0 or a 1 for each token and for the end.
type machine []string

func (m machine) start() string { return m.skipStars([]byte("1" + strings.Repeat("0", len(m)))) }

func (m machine) step(from string, r rune) string {
	to := []byte(strings.Repeat("0", len(from)))
	for i, t := range m {
		switch {
		case from[i] == '0':
		case t == "*":
			to[i] = '1'
		case match(t, string(r)):
			to[i+1] = '1'
		}
	}
	return m.skipStars(to)
}

func (m machine) skipStars(state []byte) string {
	for i, t := range m {
		if t == "*" && state[i] == '1' {
			state[i+1] = '1'
		}
	}
	return string(state)
}
