package ora

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// A statement is an Oracle statement, translated to PostgreSQL's SQL.
type statement struct {
	text  string
	verb  string // the first word of the original
	binds int
	wait  string // the seconds of FOR UPDATE WAIT
	// reads reports a query without locks, and returns a call that assigns its result to the first bind.
	reads, returns bool
	// target is the table of an INSERT, UPDATE or DELETE. parallel reports that the statement
	// could run in parallel, and serial that a hint forbids it.
	target           string
	parallel, serial bool
	// source reports whether text is a call that still lacks its last argument, the original.
	source bool
}

type rule struct {
	oracle   *regexp.Regexp
	postgres string
}

func rewrite(oracle, postgres string) rule { return rule{regexp.MustCompile(oracle), postgres} }

func apply(rules []rule, text string) string {
	for _, r := range rules {
		text = r.oracle.ReplaceAllString(text, r.postgres)
	}
	return text
}

// rules apply in order, to text with single spaces and no comments. @n stands for a quoted name or a
// literal. Rules match SQL constructs, never whole statements of the dialect.
var rules = []rule{
	// Queries.
	rewrite(`:(\d+)`, `$$$1`),
	rewrite(`#`, `_number`),
	rewrite(`\bNVL\(`, `COALESCE(`),
	rewrite(`\bSYSTIMESTAMP\b`, `statement_timestamp()`),
	rewrite(` / (\d+)`, ` / $1.000000`), // no integer division
	rewrite(`(FOR UPDATE|MODE) WAIT \d+$`, `$1`),
	rewrite(`(SET|,) \w\.(\w+ =)`, `$1 $2`),
	rewrite(`DUAL CONNECT BY LEVEL <= (\d+)`, `generate_series(1, $1) level`),
	rewrite(`(@\d+\.@\d+)\.NEXTVAL`, `nextval($$q$$$1$$q$$)`),

	// Types.
	rewrite(`\bNUMBER\(19\) GENERATED`, `bigint GENERATED`),
	rewrite(`\bNUMBER\b`, `numeric`),
	rewrite(`\bVARCHAR2\b`, `varchar`),
	rewrite(`\bBLOB\b`, `bytea`),
	rewrite(`\bAS RAW\(\d+\)`, `AS bytea`),
	rewrite(`(\w+) RAW\((\d+)\)`, `$1 bytea CONSTRAINT `+tooLarge+`$1 CHECK (length($1) <= $2)`),

	// Tables. PostgreSQL caches numbers per session, much as RAC does per instance.
	rewrite(` LOGGING\s+LOB \([\w, ]+\) STORE AS \(NOCACHE LOGGING\)$`, ``),
	rewrite(`( USING INDEX)? (INITRANS|PCTFREE|PCTUSED) \d+`, ``),
	rewrite(`\bUNIQUE \(`, `UNIQUE NULLS NOT DISTINCT (`),
	rewrite(`^(CREATE (?:UNIQUE )?INDEX) @\d+\.`, `$1 `),
	rewrite(`^(CREATE (?:UNIQUE )?INDEX .*) \((CASE .* END)\)`, `$1 (($2))`),
	rewrite(`^ALTER INDEX (\S+) UNUSABLE$`, `UPDATE pg_index SET indisvalid = false WHERE indexrelid = $$q$$$1$$q$$::regclass`),
	rewrite(`^ALTER INDEX (\S+) REBUILD$`, `REINDEX INDEX $1`),
	rewrite(`^ALTER INDEX (\S+) ((?:IN)?VISIBLE)$`, `COMMENT ON INDEX $1 IS '$2'`),
	rewrite(`^CREATE UNIQUE INDEX .* \(\w+(, \w+)+\)$`, `$0 NULLS NOT DISTINCT`),
	rewrite(`MODIFY \((\w+) (DEFAULT .*)\)$`, `ALTER $1 SET $2`),
	rewrite(` SET DEFAULT NULL$`, ` DROP DEFAULT`),
	rewrite(`(CACHE \d+ )?\bORDER\)`, `CACHE 1)`),
	rewrite(`\bNOORDER\)`, `CACHE 20)`),
	rewrite(`MODIFY \((\w+) (GENERATED (?:ALWAYS|BY DEFAULT)) AS IDENTITY \((\w+ \w+ \d+) (CACHE \d+)\)\)$`, `ALTER $1 SET $2 SET $3 SET $4`),
	rewrite(`\bSET START WITH\b`, `RESTART WITH`),
	rewrite(`^DROP TRIGGER (\S+)$`, `CALL drop_trigger($$q$$$1$$q$$)`),

	// Storage and synonyms; see dictionary.sql.
	rewrite(`^CREATE TABLE .*\)$`, `$0 WITH (fillfactor = 99)`),
	rewrite(`\) SEGMENT CREATION IMMEDIATE$`, `) WITH (fillfactor = 100)`),
	rewrite(`^CREATE GLOBAL TEMPORARY (TABLE .*)`, `CREATE $1 WITH (fillfactor = 98)`),
	rewrite(` ALLOCATE EXTENT$`, ` RESET (fillfactor)`),
	rewrite(`^ALTER (TABLE|INDEX) (\S+) ((?:NO)?LOGGING)$`, `COMMENT ON $1 $2 IS '$3'`),
	rewrite(`^ALTER TABLE (\S+) MODIFY LOB \((\w+)\) \(NOCACHE ((?:NO)?LOGGING)\)$`, `COMMENT ON COLUMN $1.$2 IS '$3'`),
	rewrite(`^CREATE PUBLIC SYNONYM `, `CREATE SYNONYM public.`),
	rewrite(`^CREATE SYNONYM (\S+) FOR (\S+)$`, `CREATE VIEW $1 WITH (security_barrier = false) AS TABLE $2; GRANT ALL ON $1 TO PUBLIC`),

	// Users. In Oracle, the SELECT privilege allows row locks. PostgreSQL requires UPDATE on some column.
	rewrite(`^(CREATE TABLE .*)\) WITH `, `$1, lockable bool) WITH `),
	rewrite(`^GRANT SELECT\b`, `GRANT SELECT, UPDATE (lockable)`),
	rewrite(`^GRANT READ\b`, `GRANT SELECT`),
	rewrite(`^CREATE USER (\S+) IDENTIFIED BY (\w+)$`, `CREATE ROLE $1 PASSWORD '$2'; CREATE SCHEMA AUTHORIZATION $1; GRANT USAGE ON SCHEMA $1 TO PUBLIC`),
	rewrite(`^GRANT CREATE SESSION\b.* TO (\S+)$`, `ALTER ROLE $1 LOGIN`),
	rewrite(`^DROP USER (\S+) CASCADE$`, `DROP OWNED BY $1 CASCADE; DROP ROLE $1`),

	// Sessions. Oracle's SERIALIZABLE is snapshot isolation.
	rewrite(`^ALTER SESSION SET TIME_ZONE =`, `SET TIME ZONE`),
	rewrite(`^ALTER SESSION SET ISOLATION_LEVEL = SERIALIZABLE$`, `SET default_transaction_isolation = 'repeatable read'`),
	rewrite(`^ALTER SESSION SET FORCE_LOGGING =`, `SET standin.force_logging =`),
	rewrite(`^ALTER SESSION SET INSTANCE =`, `SET standin.instance =`),
	rewrite(`^ALTER SESSION SET READ_ONLY =`, `SET default_transaction_read_only =`),
}

// trigger is the only trigger that the stand-in knows: count, compare and raise.
var trigger = rewrite(`^(CREATE OR REPLACE TRIGGER) (?:@\d+\.)?(.*) DECLARE \w+ NUMBER; BEGIN (SELECT \S+) INTO (\w+) ([^;]*); `+
	`IF ([^;]*) THEN RAISE_APPLICATION_ERROR\(-20000, (@\d+)\); END IF; END;$`,
	`$1 $2 EXECUTE FUNCTION raise_if($$q$$ $6 FROM ($3 AS $4 $5) v $$q$$, $7)`)

var (
	opaque  = regexp.MustCompile(`(?:'[^']*')+|"[^"]*"|--.*|/\*(?s:.*?)\*/`)
	masked  = regexp.MustCompile(`@\d+`)
	foreign = regexp.MustCompile(`;|::|\b(LIMIT|ON CONFLICT|IF (NOT )?EXISTS)\b|ROWNUM.*FOR UPDATE`)
	waits   = regexp.MustCompile(`(?:FOR UPDATE|MODE) WAIT (\d+)$`)
	writes  = regexp.MustCompile(`^(?:INSERT INTO|UPDATE|DELETE FROM) (\S+)`)
	serial  = regexp.MustCompile(`^\s*\w+ /\*\+[^*]*\bDISABLE_PARALLEL_DML\b`)
	rownum  = regexp.MustCompile(`ROWNUM <= (:?\d+(?: [-+] \d+)?)`)

	translated, shapes sync.Map // caches from a text to its statement
)

func translate(original string) (statement, error) {
	cached, _ := translated.Load(original)
	if s, ok := cached.(statement); ok {
		return s, nil
	}
	quoted := make(map[string]string)
	text := opaque.ReplaceAllStringFunc(original, func(token string) string {
		switch {
		case token == "''":
			return "NULL"
		case token[0] == '-' || token[0] == '/':
			return " "
		}
		mask := "@" + strconv.Itoa(len(quoted))
		quoted[mask] = token
		return mask
	})
	s, err := translateMasked(text)
	if err != nil {
		return s, err
	}
	unmask := func(mask string) string { return quoted[mask] }
	s.text, s.target = masked.ReplaceAllStringFunc(s.text, unmask), masked.ReplaceAllStringFunc(s.target, unmask)
	if s.source {
		s.text += ", $source$" + original + "$source$)"
	}
	s.serial = serial.MatchString(original)
	translated.Store(original, s)
	return s, nil
}

// translateMasked translates a text whose names are masked, so that all outboxes share the result.
func translateMasked(shape string) (statement, error) {
	cached, _ := shapes.Load(shape)
	if s, ok := cached.(statement); ok {
		return s, nil
	}
	text := strings.Join(strings.Fields(shape), " ")
	if s, ok := translatePLSQL(text); ok {
		return s, nil
	}
	text = trigger.oracle.ReplaceAllString(text, trigger.postgres)
	if found := foreign.FindString(text); found != "" {
		return statement{}, ora(933, "Oracle 19 refuses "+found)
	}
	s := statement{binds: strings.Count(text, ":")}
	s.verb, _, _ = strings.Cut(text, " ")
	s.reads = (s.verb == "SELECT" || s.verb == "WITH") && !strings.Contains(text, " FOR UPDATE")
	if match := waits.FindStringSubmatch(text); match != nil {
		s.wait = match[1]
	}
	if match := writes.FindStringSubmatch(text); match != nil {
		s.target, s.parallel = match[1], !strings.Contains(text, ") VALUES (")
	}
	s.text = apply(rules, limitRows(text))
	shapes.Store(shape, s)
	return s, nil
}

// limited splits a query block with ROWNUM into its select list, its only source, that source's
// alias, and its conditions.
var limited = regexp.MustCompile(`^SELECT (.*?) FROM (.* (\w+)) WHERE (.*?)( ORDER BY .*| GROUP BY .*)?$`)

// limitRows turns each ROWNUM <= n into a LIMIT on the source of its query block. As in
// Oracle, the limit applies before the block counts, groups or sorts.
func limitRows(text string) string {
	at := rownum.FindStringSubmatchIndex(text)
	if at == nil {
		return text
	}
	from, to := edge(text, at[0], -1)+1, edge(text, at[0], 1)
	block := strings.TrimSpace(text[from:at[0]] + "true" + text[at[1]:to])
	m := limited.FindStringSubmatch(block)
	if m == nil {
		return text // PostgreSQL will refuse it
	}
	block = "SELECT " + m[1] + " FROM (SELECT " + m[3] + ".* FROM " + m[2] + " WHERE " + m[4] + " LIMIT " + text[at[2]:at[3]] + ") " + m[3] + m[5]
	return limitRows(text[:from] + block + text[to:])
}

// edge walks from i in steps of 1 or -1 to the enclosing parenthesis, to the space beside a UNION ALL
// at the same depth, or past the end of the text.
func edge(text string, i, step int) int {
	const union = " UNION ALL "
	for depth := 0; i >= 0 && i < len(text); i += step {
		switch text[i] {
		case '(':
			depth += step
		case ')':
			depth -= step
		}
		atUnion := strings.HasPrefix(text[i:], union) || strings.HasSuffix(text[:i+1], union)
		if depth < 0 || depth == 0 && atUnion {
			break
		}
	}
	return i
}
