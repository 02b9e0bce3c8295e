// Package mutant makes small changes to SQL statements, to test the tests that run them.
package mutant

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A Mutant is a statement with one change.
type Mutant struct {
	Part   string // the condition, bound or lock; #n follows if it is the nth with that text
	Change string // what the part is changed to
	Text   string // the whole statement
}

// Of returns the mutants of a statement, or of a piece of one. They keep its parameters in order.
//
// An equality becomes >= and <=. An inequality switches between strict and not strict, unless it
// compares with the clock, which no test can match exactly. Other conditions become true or false. A
// limit moves by one. A lock is dropped, or changed to wait.
func Of(text string) []Mutant {
	s := &statement{text: text, seen: map[string]int{}}
	tokens := token.FindAllStringIndex(text, -1)
	for len(tokens) > 0 {
		s.walk(s.parse(&tokens))
	}
	for _, lock := range locks {
		for _, at := range lock.FindAllStringSubmatchIndex(text, -1) {
			if line := text[strings.LastIndex(text[:at[0]], "\n")+1 : at[0]]; !strings.Contains(line, "--") {
				s.add(strings.Trim(text[at[2]:at[3]], ", "), at[2], at[3], "dropped", "")
			}
		}
	}
	return s.mutants
}

var (
	token = regexp.MustCompile(`--.*|/\*(?s:.*?)\*/|(?:'[^']*')+|(?:"[^"]*")+|(?:` + "`[^`]*`" + `)+|[\w.@$?:]+|->>|<<|>>|<>|[<>]=?|\S`)
	clock = regexp.MustCompile(`(?i)timestamp|unixepoch|SYSUTC`)
	fixed = regexp.MustCompile(`^('.*'|\d+|ANY .*)$`)
	locks = []*regexp.Regexp{
		regexp.MustCompile(`(FOR UPDATE(?: SKIP LOCKED| NOWAIT| WAIT \d+)?)`),
		regexp.MustCompile(`( SKIP LOCKED| NOWAIT)`),
		regexp.MustCompile(`(UPDLOCK, )`),
		regexp.MustCompile(`UPDLOCK, (READPAST, )`),
	}
	separators = strings.Fields(", ; AND AS CROSS ELSE FOR FROM GROUP INNER JOIN LEFT LIMIT OFFSET ON OR ORDER RETURNING SELECT SET STRAIGHT_JOIN THEN UNION WHEN WHERE")
	others     = map[string][]string{"=": {">=", "<="}, "<>": {">", "<"}, "<": {"<="}, "<=": {"<"}, ">": {">="}, ">=": {">"}}
)

type statement struct {
	text    string
	seen    map[string]int
	mutants []Mutant
}

// A node is a token, or a group in parentheses or from CASE to END.
type node struct {
	word     string // for a group, a short form of its text
	from, to int
	inner    []node
}

// parse consumes tokens up to the end of the current group.
func (s *statement) parse(tokens *[][]int) (list []node) {
	for len(*tokens) > 0 {
		at := (*tokens)[0]
		*tokens = (*tokens)[1:]
		n := node{word: s.text[at[0]:at[1]], from: at[0], to: at[1]}
		switch {
		case strings.HasPrefix(n.word, "--"), strings.HasPrefix(n.word, "/*"):
			continue
		case n.word == ")", n.word == "END":
			return append(list, node{word: ";", from: n.from, to: n.to})
		case n.word == "(", n.word == "CASE":
			if n.inner = s.parse(tokens); len(n.inner) == 0 {
				continue
			}
			n.to = n.inner[len(n.inner)-1].to
			if n.word = "(" + name(n.inner[:len(n.inner)-1]) + ")"; len(n.word) > 24 || strings.Contains(n.word, "FROM") {
				n.word = "(...)"
			}
		}
		list = append(list, n)
	}
	return list
}

func name(list []node) string {
	words := make([]string, len(list))
	for i, n := range list {
		words[i] = n.word
	}
	return strings.Join(words, " ")
}

// walk splits one level at its separators, and then walks its groups.
func (s *statement) walk(list []node) {
	before, start := "", 0
	var setting, assigning, between bool
	for i, n := range append(slices.Clip(list), node{word: ";"}) {
		switch {
		case n.word == "BETWEEN", n.word == "AND" && between:
			between = !between
		case slices.Contains(separators, n.word), n.word == "=" && assigning:
			if i > start {
				s.phrase(before, list[start:i], n.word)
			}
			setting = n.word == "SET" || setting && !slices.Contains([]string{"FROM", "WHERE", "RETURNING"}, n.word)
			assigning = n.word == "SET" || n.word == "," && setting
			before, start = n.word, i+1
		case n.word == "TOP":
			s.limit("TOP", list[i+1].inner[:1])
		}
	}
	for _, n := range list {
		if n.inner != nil {
			s.walk(n.inner)
		}
	}
}

// phrase mutates the text between two separators, if it is a condition or a limit.
func (s *statement) phrase(before string, list []node, after string) {
	first, last := list[0], list[len(list)-1]
	switch {
	case before == "LIMIT":
		s.limit(before, list)
		return
	case first.word == "ROWNUM" && len(list) == 3:
		s.limit("ROWNUM <=", list[2:])
		return
	case first.word == "ROWNUM", first.word == "CONFLICT", first.word == "true", first.word == "<>", last.word == "IN":
		return // not a condition, or only part of one
	}
	text := s.text[first.from:last.to]
	find := func(words ...string) int {
		return slices.IndexFunc(list, func(n node) bool { return slices.Contains(words, n.word) })
	}
	next := func(words ...string) bool { return slices.Contains(words, before) || slices.Contains(words, after) }
	filter := next("AND") || before == "WHERE" || before == "ON"
	always, never := !next("OR"), !filter || next("OR")

	var changes []string
	if i := find("=", "<>", "<", "<=", ">", ">="); i > 0 && i < len(list)-1 {
		op, right := list[i], s.text[list[i+1].from:last.to]
		if !fixed.MatchString(name(list[i+1:])) && (!clock.MatchString(right) || strings.Contains(right, "CASE")) {
			for _, other := range others[op.word] {
				changes = append(changes, other, s.text[first.from:op.from]+other+s.text[op.to:last.to])
			}
			always = always && len(others[op.word]) == 1 // an operator with two mutants is already tested in both directions
		}
	} else if i, and := find("BETWEEN"), find("AND"); i > 0 && and > i {
		value := s.text[first.from:list[i].from]
		low, high := s.text[list[i].to:list[and].from], s.text[list[and].to:last.to]
		both := func(above, orLow, below, orHigh string) string {
			return "((" + value + above + low + orLow + ") AND (" + value + below + high + orHigh + "))"
		}
		changes = []string{"no lower bound", both(">=", " OR 1 = 1", "<=", ""), "no upper bound", both(">=", "", "<=", " OR 1 = 1")}
		if !clock.MatchString(text) {
			changes = append(changes, ">", both(">", "", "<=", ""), "<", both(">=", "", "<", ""))
		}
		always = false
	} else if !filter && !next("OR") && before != "WHEN" && first.word != "EXISTS" && find("IS") < 0 {
		return
	}
	if always {
		changes = append(changes, "true", "("+text+" OR 1 = 1)")
	}
	if never {
		changes = append(changes, "false", "("+text+" AND 1 = 0)")
	}
	s.add(name(list), first.from, last.to, changes...)
}

// limit changes a limit that is a parameter. A bare ? allows no arithmetic.
func (s *statement) limit(keyword string, list []node) {
	from, to := list[0].from, list[len(list)-1].to
	switch text, part := s.text[from:to], keyword+" "+name(list); {
	case text == "?":
		s.add(part, from, to, "offset", "? OFFSET 1")
	case !fixed.MatchString(text):
		s.add(part, from, to, "+ 1", text+" + 1", "- 1", text+" - 1")
	}
}

// add adds a mutant for each pair of a change and the text that replaces [from:to].
func (s *statement) add(part string, from, to int, changes ...string) {
	if s.seen[part]++; s.seen[part] > 1 {
		part += fmt.Sprint(" #", s.seen[part])
	}
	for pair := range slices.Chunk(changes, 2) {
		s.mutants = append(s.mutants, Mutant{part, pair[0], s.text[:from] + pair[1] + s.text[to:]})
	}
}
