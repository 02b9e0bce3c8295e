package mysql

import (
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Grants implements [dialect.Granter].
func (s *store) Grants(o dialect.GrantOptions) (string, error) {
	return sqlstore.Grants(o, quoteGrantee, s.tableGrants, s.routineGrants)
}

// Privileges implements [dialect.Granter].
func (*store) Privileges(role string) []dialect.Privilege {
	return sqlstore.Privileges(files, role, "INSERT IGNORE") // MariaDB wants a value for each column, even without a row
}

// quoteGrantee quotes NAME or USER@HOST. The host follows the last @, because a user's name may have one too.
func quoteGrantee(name string) (string, error) {
	user, host, hasHost := strings.CutLast(name, "@")
	if !hasHost {
		return quoteAccountPart(name, 128)
	}
	user, err := quoteAccountPart(user, 128) // MariaDB's limit; MySQL itself refuses more than 32 characters
	if err != nil {
		return "", fmt.Errorf("has a user that %w", err)
	}
	host, err = quoteAccountPart(host, 255)
	if err != nil {
		return "", fmt.Errorf("has a host that %w", err)
	}
	return user + "@" + host, nil
}

// quoteAccountPart quotes a user or a host. The mysql client would take a backslash for a command.
func quoteAccountPart(part string, limit int) (string, error) {
	return quote(part), sqlstore.CheckGrantee(part, limit, `\`)
}

func (s *store) tableGrants(to sqlstore.Grantees) string {
	return to.Fill(sqlstore.Script(files, "schema/grants.sql"), s.name)
}

func (s *store) routineGrants(to sqlstore.Grantees) string {
	return "\n-- The routines are optional, so each is granted only if it exists. Run these statements in one session.\n" +
		plainSessionSQL + ";\n" + noNewUsersSQL + ";\n" +
		s.grantRoutine("enqueue", to.Of("producer")) + s.grantRoutine("enqueue_bytes", to.Of("producer")) +
		s.grantRoutine("cancel", to.Of("producer")) + s.grantRoutine("inbox_record", to.Of("consumer")) +
		restoreSessionSQL + ";\n"
}

// noNewUsersSQL restores one mode after plainSessionSQL. Without it, MariaDB creates a misspelled grantee, with no password.
const noNewUsersSQL = `SET SESSION sql_mode = IF(FIND_IN_SET('NO_AUTO_CREATE_USER', @outbox_sql_mode), 'NO_AUTO_CREATE_USER', '')`

// grantRoutine returns the statements that let a role call a routine, if it exists.
func (s *store) grantRoutine(suffix, grantee string) string {
	// Double quotes let a DBA replace the role with 'user'@'host'.
	literal := func(text string) string {
		return `"` + strings.NewReplacer(`\`, `\\`, `"`, `""`, "\n", `\n`).Replace(text) + `"`
	}
	schema := "DATABASE()"
	if s.tables.Schema != "" {
		schema = literal(s.tables.Schema)
	}
	return fmt.Sprintf(`SET @outbox_grant = COALESCE((SELECT %s
    FROM information_schema.routines WHERE routine_schema = %s AND routine_name = %s AND routine_comment LIKE 'outbox routine%%' LIMIT 1), 'DO 0');
PREPARE outbox_grant FROM @outbox_grant;
EXECUTE outbox_grant;
`, literal("GRANT EXECUTE ON PROCEDURE "+s.object(suffix)+" TO "+grantee), schema, literal(s.tables.Prefix+"_"+suffix))
}
