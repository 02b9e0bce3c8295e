package ora

import (
	"regexp"
	"strings"
)

// plsql turns PL/SQL into PL/pgSQL. It applies before [rules].
var plsql = []rule{
	// Types.
	rewrite(`\bRAW\(\d+\)`, `bytea`),
	rewrite(`\bCLOB\b`, `text`),
	rewrite(`\bJSON_(OBJECT|ELEMENT)_T;`, `jsonb;`),
	rewrite(`\bJSON_KEY_LIST;`, `text[];`),
	rewrite(`(\w)\(i\)`, `$1[i]`),

	// Methods and packages; see plsql.sql.
	rewrite(`(\w+)\.remove\((\w+)\)`, `$1 := $1 - $2`),
	rewrite(`(\w+)\.(get\w*)\((\w+)\)`, `json_object_t.$2($1, $3)`),
	rewrite(`(\w+)\.(get\w*|is_\w+|to_blob)\(\)`, `json_object_t.$2($1)`),
	rewrite(`(;|THEN) (RAISE_APPLICATION_ERROR|DBMS_LOB\.\w+)\(`, `$1 CALL $2(`),
	rewrite(`DBMS_LOB\.LOBMAXSIZE`, `NULL`),

	// Statements. The compiler finds another function in the owner's schema.
	rewrite(`EXECUTE IMMEDIATE (.+?)( INTO| USING|;)`, `EXECUTE dynamic($1)$2`),
	rewrite(`(EXECUTE dynamic\([^)]*\) INTO)`, `$1 STRICT`),
	rewrite(`\bRETURN SQL%ROWCOUNT;`, `DECLARE n int; BEGIN GET DIAGNOSTICS n = ROW_COUNT; RETURN n; END;`),
	rewrite(`\bDUP_VAL_ON_INDEX\b`, `unique_violation`),
	rewrite(`\bRETURN (@\d+\()`, `RETURN PLSQL_UNIT_SCHEMA.$1`),
}

var (
	function = regexp.MustCompile(`^CREATE OR REPLACE FUNCTION ([@\d.]+)(\(.*?\)) RETURN (\w+) AUTHID CURRENT_USER AS (.* END;)$`)
	call     = regexp.MustCompile(`^BEGIN :1 := ([^;]*); END;$`)
	packaged = regexp.MustCompile(`^BEGIN (DBMS_[^;]*); END;$`)
	block    = regexp.MustCompile(`^BEGIN ((?:(?:INSERT|DELETE) [^;]*; )+)END;$`)
	loop     = regexp.MustCompile(`^BEGIN FOR (\w+) IN .* END;$`)
)

// nextWrite separates the statements of a translated block. No name can contain it.
const nextWrite = "\x00"

// translatePLSQL translates a function, a call, a block of writes, or a loop over a query. It reports whether text is one of these.
func translatePLSQL(text string) (statement, bool) {
	both := func(text string) string { return apply(rules, apply(plsql, text)) }
	if m := function.FindStringSubmatch(text); m != nil {
		return statement{
			verb: "CREATE", source: true,
			text: "CALL create_function($q$" + m[1] + "$q$, $q$" + both(m[2]+" RETURNS "+m[3]) + "$q$, $q$DECLARE " + both(m[4]) + "$q$",
		}, true
	}
	if m := call.FindStringSubmatch(text); m != nil {
		return statement{verb: "SELECT", returns: true, text: "SELECT " + both(m[1]), binds: 1 + strings.Count(m[1], ":")}, true
	}
	if m := packaged.FindStringSubmatch(text); m != nil {
		return statement{verb: "CALL", text: "CALL " + both(m[1]), binds: strings.Count(m[1], ":")}, true
	}
	if m := block.FindStringSubmatch(text); m != nil {
		writes := strings.ReplaceAll(strings.TrimSuffix(m[1], "; "), "; ", nextWrite)
		return statement{verb: "BEGIN", text: apply(rules, writes), binds: strings.Count(writes, ":")}, true
	}
	if m := loop.FindStringSubmatch(text); m != nil {
		return statement{verb: "GRANT", text: "DO $q$DECLARE " + m[1] + " record; " + both(text) + "$q$"}, true
	}
	return statement{}, false
}
