package tds

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// rules apply in order; see [translator] for the text they see.
var rules = []rule{
	// Tables. PostgreSQL locks rows only for a user who may update some column, so every table gets a
	// spare column, and a grant of SELECT includes the right to update that column.
	rewrite(`^CREATE TABLE (\S+) {}$`, func(t *translator, m []string) string {
		t.creates = t.name(m[1])
		return "create table " + m[1] + " (" + t.part(m[2]) + " , lockable int)"
	}),
	rewrite(`(#?\w+) (VARBINARY|BINARY|VARCHAR) {}(?: COLLATE LATIN1_GENERAL_BIN2)? (NOT NULL|NULL)`, (*translator).column),
	replace(`DATETIME2 {} (NOT NULL|NULL)`, "timestamp $1 $2"),
	rewrite(`IDENTITY {}`, func(t *translator, m []string) string {
		return "generated always as identity (minvalue 0 start " + strings.Join(t.list(m[1]), " increment ") + ")"
	}),
	replace(` (NON)?CLUSTERED`, ""),
	replace(`(DEFAULT .+) WITH VALUES$`, "$1"),
	rewrite(` WITH {}`, ignore("ALLOW_PAGE_LOCKS = OFF", "")),
	rewrite(` SET {}$`, ignore("LOCK_ESCALATION = DISABLE", " reset (fillfactor)")),
	replace(`^UPDATE STATISTICS (\S+)$`, "analyze $1"),
	replace(`^INSERT INTO (\w+) {} (VALUES|SELECT)`, "insert into $1$2 $3"), // the name is no function
	replace(`^TRUNCATE TABLE \S+$`, "$0 restart identity"),
	replace(`^DROP INDEX (\S+) ON (\S+\.)?\S+$`, "drop index $2$1"),
	replace(`^ALTER INDEX (\S+) ON (\S+\.)?\S+ DISABLE$`, "update pg_index set indisvalid = false where indexrelid = $$q$$$2$1$$q$$::regclass"),
	replace(`^ALTER INDEX (\S+) ON (\S+\.)?\S+ REBUILD$`, "reindex index $2$1"),
	replace(`^(ALTER TABLE \S+) DROP CONSTRAINT DF__(\w+)$`, "$1 alter $2 drop default"),
	replace(`^(ALTER TABLE \S+) ADD (?:CONSTRAINT \S+ )?(DEFAULT .*) FOR (\S+)$`, "$1 alter $3 set $2"),

	// Triggers. A trigger's name is unique in its schema. Here it runs before the statement: an explicit identity does
	// not advance PostgreSQL's counter, so a refused row could otherwise collide with an existing row.
	replace(`^CREATE OR ALTER TRIGGER (?:\S+\.)?(\S+) ON (\S+) AFTER (\w+) AS IF (.*) THROW 50000 , (\S+) , 1$`,
		"create or replace trigger $1 before $3 on $2 execute function sys.throw_if($$q$$ $4 $$q$$, $5)"),
	replace(`^DROP TRIGGER IF EXISTS (\S+)$`, "call sys.drop_trigger($$q$$ $1 $$q$$)"),

	// Explicit identity values are allowed until the end of the batch.
	rewrite(`^SET IDENTITY_INSERT (\S+) ON$`, func(t *translator, m []string) string {
		t.identityInsert = t.name(m[1])
		return "select"
	}),
	rewrite(`^INSERT INTO (\S+) {}`, func(t *translator, m []string) string {
		if t.name(m[1]) == t.identityInsert {
			return m[0] + " overriding system value"
		}
		return m[0]
	}),

	// Procedures; see also procedure.go.
	replace(`^IF (.*) GRANT (EXECUTE , )?VIEW DEFINITION ON OBJECT:: (\S+) TO (\S+)$`,
		"call sys.grant_procedure($1, $$q$$ $3 $$q$$, $$q$$$4$$q$$, '$2' <> '')"),
	replace(`^DROP PROCEDURE`, "drop function"),
	rewrite(`^EXEC (\S+) (.*) = (@\w+) OUTPUT$`, func(t *translator, m []string) string {
		t.into = m[3]
		return "select " + m[1] + "(" + argumentName.ReplaceAllString(m[2]+" = "+m[3], "v_$1 =>") + ")"
	}),
	replace(`@@(PROCID|OPTIONS|TRANCOUNT)`, "sys.$1()"),
	replace(`@@TEXTSIZE`, "2147483647"),
	replace(`@@ROWCOUNT`, rowCount),
	replace(`ERROR_NUMBER {}`, "sys.error_number(sqlstate)"),
	replace(` COLLATE LATIN1_GENERAL_(BIN2|100_BIN2_UTF8)\b`, ""),

	// Users. Any privilege makes a table visible.
	replace(`^CREATE LOGIN (\w+) WITH PASSWORD =`, "create role $1 login password"),
	replace(`^CREATE USER \w+ FOR LOGIN (\w+) WITH DEFAULT_SCHEMA = DBO$`, "grant usage on schema public to $1"),
	replace(`^ALTER USER (\w+) WITH DEFAULT_SCHEMA = (\S+)$`, "alter role $1 set search_path = $2, public"),
	replace(`^ALTER ROLE DB_OWNER ADD MEMBER (\w+)$`, "alter role $1 superuser"),
	replace(`^DROP USER`, "drop owned by"),
	replace(`^DROP LOGIN`, "drop role"),
	replace(`^GRANT SELECT`, "grant update (lockable), select"),
	replace(`^GRANT VIEW DEFINITION`, "grant references"),
	replace(`OBJECT::`, ""),

	// Commands.
	rewrite(`^DECLARE (@\w+) (\w+)(?: {})?$`, func(t *translator, m []string) string {
		t.into = m[1]
		return "select null::" + t.kind(m[2])
	}),
	rewrite(`^SET (@\w+) = (.*)`, func(t *translator, m []string) string {
		t.into = m[1]
		return "select " + m[2]
	}),
	rewrite(`^EXEC (@\w+) = (\w+) (.*)`, func(t *translator, m []string) string {
		t.into = m[1]
		return "select sys." + m[2] + "(" + strings.NewReplacer("@", "", "=", "=>").Replace(m[3]) + ")"
	}),
	rewrite(`^DBCC CHECKIDENT {} WITH NO_INFOMSGS$`, func(t *translator, m []string) string {
		return "call sys.reseed(" + strings.Replace(t.part(m[1]), ", RESEED ,", ",", 1) + ")"
	}),
	replace(`^IF (.*) THROW 50000 , (\S+) , 1$`, "call sys.throw_when($1, $2)"),
	replace(`^WAITFOR DELAY (\S+)$`, "select from pg_sleep_for($1)"),

	// Queries.
	replace(`^WITH (\w+) {} AS`, "with recursive $1$2 as"),
	rewrite(`OPENJSON {} WITH {}`, (*translator).openJSON),
	replace(`OPENJSON {} AS`, "sys.members$1 as"),
	rewrite(`(\S+)( AS \w+)? WITH {}`, (*translator).hints),
	replace(`<(for update[a-z ]*)>(.*)`, "$2 $1"),
	replace(`(SELECT|DISTINCT) TOP {}(.*)`, "$1$3 limit $2"),
	replace(`^UPDATE (\w+) (SET .*) FROM (.*) INNER LOOP JOIN (\S+) AS \w+ ON (.*) WHERE (.*)`, "update $4 as $1 $2 from $3 where ($5) and ($6)"),
	replace(`^UPDATE (\w+) (SET .*) FROM (.*) INNER LOOP JOIN (\S+) AS \w+ ON`, "update $4 as $1 $2 from $3 where"),
	replace(`^DELETE (\w+) FROM (.*) INNER LOOP JOIN (\S+) AS \w+ ON`, "delete from $3 as $1 using $2 where"),
	replace(`^DELETE (\w+) FROM (\S+) AS \w+ WHERE`, "delete from $2 as $1 where"),
	replace(`INNER LOOP JOIN`, "join"),
	replace(`CROSS APPLY {}`, "cross join lateral $1"),
	replace(`OUTER APPLY {} AS (\w+)`, "left join lateral $1 as $2 on true"),
	rewrite(`\b([A-Z]\w*) {}`, (*translator).call),
}

// rowCount is the variable that stands for @@ROWCOUNT.
const rowCount = "@ROWCOUNT"

// ignore replaces a clause whose group is exactly option.
func ignore(option, instead string) func(*translator, []string) string {
	return func(t *translator, m []string) string {
		if t.part(m[1]) == option {
			return instead
		}
		return m[0]
	}
}

// column translates the definition of a column with a length.
func (t *translator) column(m []string) string {
	name, kind, size := m[1], "bytea", t.part(m[3])
	if m[2] == "VARCHAR" {
		kind = "text"
	}
	if size != "MAX" {
		kind += fmt.Sprintf(" constraint length_of_%s check (octet_length(%s) <= %s)", strings.Trim(name, "#"), name, size)
	}
	return name + " " + kind + " " + m[4]
}

var jsonColumn = regexp.MustCompile(`^(\w+) (.+) (#\d+)$`)

// openJSON translates OPENJSON with its columns. The offset converts each value only once.
func (t *translator) openJSON(m []string) string {
	columns := t.list(m[2])
	for i, column := range columns {
		c := jsonColumn.FindStringSubmatch(column)
		if c == nil || !strings.HasPrefix(t.part(c[3]), "'$.") {
			return t.refuse("column %d of OPENJSON needs a name, a type and a path", i+1)
		}
		columns[i] = t.cast("e ->> "+strings.Replace(t.part(c[3]), "$.", "", 1), c[2]) + " as " + c[1]
	}
	return "(select " + strings.Join(columns, ", ") + " from sys.openjson" + m[1] + " e offset 0)"
}

// hints translates a table and its hints. A later rule moves <for update> to the end.
func (t *translator) hints(m []string) string {
	table, hints := t.name(m[1]), t.list(m[3])
	lock := ""
	for _, hint := range hints {
		if index := t.index(hint); index != "" {
			t.checks += "call sys.need_index(" + literal(table) + ", " + literal(index) + ");"
			continue
		}
		switch hint {
		case "UPDLOCK":
			lock = " <for update>"
			if slices.Contains(hints, "READPAST") {
				lock = " <for update skip locked>"
			}
		case "READPAST":
			t.readPast = true
			if !slices.Contains(hints, "READCOMMITTEDLOCK") {
				t.refuse("READPAST needs READCOMMITTEDLOCK when READ_COMMITTED_SNAPSHOT is ON")
			}
		case "TABLOCKX":
			t.first = "lock table " + table + " in exclusive mode"
		case "FORCESEEK", "ROWLOCK", "HOLDLOCK", "READCOMMITTED", "READCOMMITTEDLOCK", "READUNCOMMITTED", "NOLOCK":
		default:
			t.refuse("unknown hint %s", hint)
		}
	}
	return m[1] + m[2] + lock
}

// index returns the index that a hint names, if any. In FORCESEEK, its columns follow it.
func (t *translator) index(hint string) string {
	kind, group, _ := strings.Cut(hint, " ")
	if group == "" || kind != "INDEX" && kind != "FORCESEEK" {
		return ""
	}
	name, _, _ := strings.Cut(t.part(group), " ")
	return t.name(name)
}

// shared are the keywords and functions that precede a parenthesis in both languages.
var shared = strings.Fields("AND AS CHECK DEFAULT EXISTS FROM IN KEY NOT OR SELECT UNIQUE UPDATE VALUES WHEN WHERE " +
	"ABS COALESCE CONCAT CONCAT_WS COUNT LOWER MAX MIN NULLIF REPLACE STRING_AGG SUBSTRING SUM TRANSLATE UPPER")

// call translates a function call. Functions that are not named here must be in catalog.sql.
func (t *translator) call(m []string) string {
	name, args := m[1], t.list(m[2])
	group := func(items ...string) string { return t.keep("{%d}", strings.Join(items, " , ")) }
	switch {
	case slices.Contains(shared, name):
		return m[0]
	case name == "COUNT_BIG":
		return "count" + m[2]
	case name == "CAST":
		value, kind, _ := strings.Cut(t.part(m[2]), " AS ")
		return t.cast(group(value), kind)
	case name == "TRY_CAST":
		value, kind, _ := strings.Cut(t.part(m[2]), " AS ")
		kind, _, _ = strings.Cut(kind, " ")
		return "sys.try_cast" + group(value, "null::"+t.kind(kind))
	case name == "CONVERT" && len(args) == 2:
		return t.cast(group(args[1]), args[0])
	case name == "CONVERT" && len(args) == 3 && args[2] == "2":
		return t.cast("sys.hex"+group(args[1]), args[0])
	case name == "DATEADD", name == "DATEDIFF", name == "DATEDIFF_BIG":
		args[0] = "interval '1 " + args[0] + "'"
	}
	return "sys." + name + group(args...)
}

// cast converts a value as CAST does, which silently cuts what is too long.
func (t *translator) cast(value, kind string) string {
	kind, size, sized := strings.Cut(kind, " ")
	if !sized && (kind == "INT" || kind == "BIGINT") {
		return "sys.to_number(" + value + ")::" + kind
	}
	switch size = t.part(size); kind {
	case "DATETIME2":
		return value + "::timestamp(" + size + ")"
	case "BINARY":
		value = "sys.to_bytes(" + value + ") || decode(repeat('00', " + size + "), 'hex')"
	case "VARBINARY":
		value = "sys.to_bytes(" + value + ")"
	case "VARCHAR", "NVARCHAR":
		value = "sys.to_text(" + value + ")"
	default:
		return t.refuse("unknown type %s", kind)
	}
	if size == "MAX" {
		return value
	}
	return "substr(" + value + ", 1, " + size + ")"
}
