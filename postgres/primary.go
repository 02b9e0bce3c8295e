package postgres

import (
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// A standby still shows messages that were settled, so a relay that read there would publish
// them again. Statements ask a proxy for the primary, and a relay's reads fail on a standby.

// toPrimary marks a statement so that Pgpool-II sends it to the primary. An insert needs no mark.
func toPrimary(text string) string {
	if strings.HasPrefix(text, "\nINSERT ") {
		return text
	}
	return "/*NO LOAD BALANCE*/" + text
}

// primarySQL is true on a primary and fails on a standby. Its functions are volatile, so they run at each execution and
// not during planning.
const primarySQL = `(CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END IS NULL)`

// onStandby reports whether err is the failure of primarySQL, or of lib/pq's BEGIN READ WRITE.
func onStandby(err *pgconn.PgError) bool {
	return err.Code == "55000" && err.Routine == "pg_current_wal_lsn" || // object_not_in_prerequisite_state
		err.Code == "0A000" && err.Routine == "call_bool_check_hook" // feature_not_supported
}

// standbyRemedy is the advice in the error of any statement that reaches a standby.
const standbyRemedy = "connect to the primary, for example with target_session_attrs=read-write, " +
	"and let no proxy send this role's reads to a standby"
