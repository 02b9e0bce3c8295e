package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
)

// Row-level security can make a statement skip rows without an error.

// A filteredTable has policies that may hide rows from the session's role. If hidden is set, they hide all.
type filteredTable struct {
	name   string
	hidden bool
}

const rowSecuritySQL = `
-- The tables of $1 that this user may read, and where policies filter one of its commands.
-- $2 has the commands that matter for each, in the letters of pg_policy. Nothing is filtered
-- if a permissive policy is plainly true, and all restrictive ones are. The second column
-- reports that a command has no permissive policy, and so finds no row at all.
SELECT t.name, bool_or(a.permits IS NOT TRUE)
FROM unnest($1::text[], $2::text[]) AS t(name, commands)
JOIN (VALUES ('r', 'SELECT'), ('w', 'UPDATE'), ('d', 'DELETE')) AS c(letter, privilege) ON strpos(t.commands, c.letter) > 0
CROSS JOIN LATERAL (
    SELECT bool_or(p.polpermissive AND qual IS NOT NULL),
        bool_or(p.polpermissive AND qual = 'true') AND bool_and(p.polpermissive OR qual = 'true')
    FROM pg_catalog.pg_policy AS p, pg_get_expr(p.polqual, p.polrelid) AS qual
    WHERE p.polrelid = to_regclass(t.name) AND p.polcmd::text IN ('*', c.letter)
      AND EXISTS (SELECT FROM unnest(p.polroles) AS r WHERE CASE WHEN r = 0 THEN true ELSE pg_has_role(r, 'USAGE') END)
) AS a(permits, unfiltered)
WHERE row_security_active(t.name) AND has_table_privilege(t.name, 'SELECT') AND has_table_privilege(t.name, c.privilege) AND a.unfiltered IS NOT TRUE
GROUP BY t.name
ORDER BY t.name`

// filteredTables returns the tables on which policies filter one of the commands, given in the letters of pg_policy.
func (s *store) filteredTables(ctx context.Context, on querier, tables, commands []string) ([]filteredTable, error) {
	return query(ctx, on, func(t *filteredTable) []any { return []any{&t.name, &t.hidden} }, s.sql.rowSecurity, s.names(tables), commands)
}

func (t filteredTable) problem(role string) string {
	return fmt.Sprintf("row-level security hides rows of %s from role %s (row_security_active), so messages can wait unseen: "+
		"run ALTER TABLE %[1]s DISABLE ROW LEVEL SECURITY, or give the role BYPASSRLS, or a policy USING (true) and no restrictive one",
		t.name, quote(role))
}

// hiddenRows describes the policies that explain why tables seem to lack rows, or returns "".
func (s *store) hiddenRows(ctx context.Context, on querier, emptied []string) (string, error) {
	tables, err := s.filteredTables(ctx, on, emptied, slices.Repeat([]string{"r"}, len(emptied)))
	if len(tables) == 0 {
		return "", err
	}
	session, err := s.session(ctx, on)
	var problems []string
	for _, t := range tables {
		problems = append(problems, t.problem(session.role))
	}
	return strings.Join(problems, "; "), err
}

// silentCommands has the commands besides SELECT that a policy would turn into silent misses, in the letters of pg_policy.
var silentCommands = map[string]string{"{ready}": "d", "{parked}": "wd", "{lane}": "w"}

// rowPolicies returns the policies on some tables. It calls role only if there are any.
func (s *store) rowPolicies(ctx context.Context, on querier, tables []string, role func() (string, error)) (list []dialect.RowPolicy, _ error) {
	var commands []string
	for _, table := range tables {
		commands = append(commands, "r"+silentCommands[table])
	}
	filtered, err := s.filteredTables(ctx, on, tables, commands)
	if len(filtered) == 0 {
		return nil, err
	}
	name, err := role()
	for _, t := range filtered {
		finding := t.problem(name)
		if !t.hidden {
			finding = fmt.Sprintf("row-level security filters %s by an expression, and the outbox cannot process rows it hides: "+
				"give role %s BYPASSRLS, or a policy USING (true) and no restrictive one", t.name, quote(name))
		}
		list = append(list, dialect.RowPolicy{HidesAll: t.hidden, Finding: finding})
	}
	return list, err
}

// sessionPolicies implements [dialect.SQL.RowPolicies].
func (s *store) sessionPolicies(ctx context.Context, db dialect.DB, tables []string) ([]dialect.RowPolicy, error) {
	return s.rowPolicies(ctx, s.on(db), tables, func() (string, error) {
		session, err := s.session(ctx, s.on(db))
		return session.role, err
	})
}

// rowSecurity reports the policies on the tables that all schema versions have.
func (in *inspector) rowSecurity(ctx context.Context, on querier) error {
	role := func() (string, error) { return in.session.role, nil }
	policies, err := in.store.rowPolicies(ctx, on, []string{"{ready}", "{parked}", "{done}", "{lane}", "{meta}"}, role)
	for _, p := range policies {
		if p.HidesAll {
			in.Problemf("%s", p.Finding)
		} else {
			in.Warnf("%s", p.Finding)
		}
	}
	return err
}
