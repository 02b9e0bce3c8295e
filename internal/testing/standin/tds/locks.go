package tds

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// This file translates reads for a database with READ_COMMITTED_SNAPSHOT OFF. The statement gets other
// sessions' uncommitted rows as arguments; see writes.go.
//
//   - A plain read waits for each writer of a row in its range. The range is given by its conditions on
//     indexed columns. TOP does not shorten it.
//   - READPAST skips the written rows.
//   - READUNCOMMITTED sees their new versions, without payloads.

var (
	// tableRead matches a quoted table, its alias, its hints and the start of its conditions. An alias
	// without AS must be one letter, which no keyword is.
	tableRead = regexp.MustCompile(`\b(FROM|JOIN) (#\d+(?:\.#\d+)?)( AS \w+| [A-Z]\b)?(?: WITH (\{\d+}))?( ON | WHERE )?`)
	clauseEnd = regexp.MustCompile(` (WHERE|ORDER|GROUP|UNION|INNER|CROSS|OUTER) `)
	seekable  = regexp.MustCompile(`^(?:\w+\.)?(#?\w+) (?:=|[<>]=?|IN) `)
)

// meetWrites rewrites the reads of one level.
func (t *translator) meetWrites(level string) string {
	if !strings.Contains(level, "SELECT ") {
		return level
	}
	before, m := "", tableRead.FindStringSubmatch(level)
	for m != nil {
		head, rest, _ := strings.Cut(level, m[0])
		before += head + t.meet(m, rest)
		level, m = rest, tableRead.FindStringSubmatch(rest)
	}
	return before + level
}

// meet rewrites a match of tableRead, which rest follows.
func (t *translator) meet(m []string, rest string) string {
	table, conditions := m[2], m[5]
	alias := cmp.Or(strings.TrimPrefix(m[3], " AS"), "unnamed")
	var hints []string
	if m[4] != "" {
		hints = t.list(m[4])
	}
	if slices.Contains(hints, "UPDLOCK") || slices.Contains(hints, "TABLOCKX") {
		return m[0] // PostgreSQL's own locks apply
	}
	n := len(t.reads)
	t.reads = append(t.reads, t.name(table))
	rows := func(variable string) string {
		return fmt.Sprintf("json_populate_recordset(null::%s, %s%d::json) as %s", table, variable, n, alias)
	}
	await := func(within string) string {
		return "sys.await(array" + t.keep("{%d}", "select distinct lockable from "+rows(allVersions)+" where "+within) + ")"
	}
	where := fmt.Sprintf("concat(xmin, ctid) not in (select unnest(string_to_array(%s%d, ';')))", places, n)
	switch {
	case slices.Contains(hints, "READPAST"):
	case slices.Contains(hints, "READUNCOMMITTED"), slices.Contains(hints, "NOLOCK"):
		where += " union all select * from " + rows(newVersions) //nolint:unqueryvet // it stands in for the whole table
	case conditions == "":
		where = await("true")
	default:
		return m[0] + await(t.keyRange(table, hints, rest)) + " and "
	}
	if m[4] != "" {
		table += " WITH " + m[4]
	}
	return m[1] + "(" + t.keep("{%d}", "select * from "+table+" where "+where) + ") as " + alias + conditions //nolint:unqueryvet // it stands in for the whole table
}

// keyRange returns those of the conditions at the start of text that an index seek can use.
func (t *translator) keyRange(table string, hints []string, text string) string {
	index := ""
	for _, hint := range hints {
		index = cmp.Or(index, t.index(hint))
	}
	within, clause := "true", clauseEnd.Split(text, 2)[0]
	if strings.Contains(clause, " OR ") {
		return within
	}
	for condition := range strings.SplitSeq(clause, " AND ") {
		if m := seekable.FindStringSubmatch(condition); m != nil {
			column := t.keep("#%d", literal(t.name(table))+", "+literal(index)+", "+literal(t.name(m[1])))
			within += " and (not (select sys.indexed(" + column + ")) or " + condition + " )"
		}
	}
	return within
}
