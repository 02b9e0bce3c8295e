package postgres

import (
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Grants implements [dialect.Granter].
func (s *store) Grants(o dialect.GrantOptions) (string, error) {
	return sqlstore.Grants(o, quoteGrantee, s.tableGrants, s.citusGrants, s.routineGrants)
}

// Privileges implements [dialect.Granter].
func (*store) Privileges(role string) []dialect.Privilege {
	return sqlstore.Privileges(files, role, "INSERT")
}

// quoteGrantee quotes a role so that it can also stand in a literal or a block. There, the meaning of a backslash would depend on a setting.
func quoteGrantee(name string) (string, error) {
	return escape(name), sqlstore.CheckGrantee(name, 63, `\`)
}

func (s *store) tableGrants(to sqlstore.Grantees) string {
	text := sqlstore.Script(files, "schema/grants.sql")
	schema, usage := "", ""
	if s.tables.Schema != "" {
		schema = "{schema}."
		usage = "\n-- Every role needs this to find the tables.\n" +
			s.name("GRANT USAGE ON SCHEMA {schema} TO ") + to.Of(to.Roles()...) + ";\n"
	}
	// The server names the sequence of an identity after its table and column.
	return to.Fill(strings.ReplaceAll(text, "{sequence:", schema+"{name:"), s.name) + usage
}

// citusGrants looks the sequences up, because partitioning gives done a new one. See routineGrants for its semicolons.
func (s *store) citusGrants(to sqlstore.Grantees) string {
	table := func(placeholder string) string { return dialect.Expand(placeholder, s.tables, escape) }
	inFormat := func(roles ...string) string { return strings.ReplaceAll(to.Of(roles...), "%", "%%") }
	return `
-- The rest is needed only on Citus, or if PUBLIC may not execute functions. --plain leaves it out.

-- Only on Citus: a role that inserts also needs the table's sequence.
DO $$ BEGIN IF to_regclass('pg_catalog.pg_dist_partition') IS NOT NULL THEN EXECUTE format(
    'GRANT USAGE ON SEQUENCE %s, %s TO ` + inFormat("producer", "relay", "operator") + `',
    pg_get_serial_sequence(pg_typeof(NULL::` + table("{ready}") + `)::text, 'seq'), ` +
		`pg_get_serial_sequence(pg_typeof(NULL::` + table("{parked}") + `)::text, 'pos')); EXECUTE format(
    'GRANT USAGE ON SEQUENCE %s TO ` + inFormat("relay", "operator") + `',
    pg_get_serial_sequence(pg_typeof(NULL::` + table("{done}") + `)::text, 'pos')); END IF; END $$;
`
}

// routineGrants returns the grants of the routines. No line inside the block ends with a semicolon, because
// migration tools would end the statement there.
func (s *store) routineGrants(to sqlstore.Grantees) string {
	forms := func(suffix string, payloads ...string) (list []string) {
		for _, payload := range payloads {
			list = append(list, sqlstore.Object(s.tables, escape, suffix)+routineParts.Replace("(text, text, text, "+payload+", {types})"))
		}
		return list
	}
	enqueue := append(forms("enqueue", "text", "json", "jsonb", "bytea"), forms("enqueue_bytes", "bytea", "text")...)
	first := `GRANT EXECUTE ON FUNCTION
    ` + strings.Join(enqueue, ",\n    ") + `
    TO ` + to.Of("producer") + `; GRANT EXECUTE ON FUNCTION ` + sqlstore.Object(s.tables, escape, "inbox_record") + `(text, text)
    TO ` + to.Of("consumer")
	cancel := `GRANT EXECUTE ON FUNCTION ` + sqlstore.Object(s.tables, escape, "cancel") + `(uuid)
    TO ` + to.Of("producer")
	return `
-- The routines, if they exist. They run with the caller's rights, so by default everyone may call them.
-- Citus would pass these grants to its workers without quoting the names. Only its coordinator needs them.` +
		fmt.Sprintf(routineGrantSQL, first) + fmt.Sprintf(routineGrantSQL, cancel) + "\n"
}

// routineGrantSQL is a format that takes GRANT statements. An exception also restores the setting.
const routineGrantSQL = `
DO $$ DECLARE was text = current_setting('citus.enable_ddl_propagation', true); BEGIN
    PERFORM set_config('citus.enable_ddl_propagation', 'off', true) WHERE was IS NOT NULL; %s; PERFORM
    set_config('citus.enable_ddl_propagation', was, true) WHERE was IS NOT NULL; EXCEPTION WHEN undefined_function THEN NULL; END $$;`
