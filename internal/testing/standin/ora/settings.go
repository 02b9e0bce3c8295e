package ora

import (
	"strings"

	"github.com/outbox-suite/outbox/internal/testing/standin/ora/tns"
)

// settings are those of a session that PostgreSQL lacks.
type settings struct {
	parallelDML, ignoresHints bool
	frozen                    []string // the tables that this transaction has changed in parallel

	// A session imitates the ORA-08177 of an index split only once, so that a retry succeeds.
	serializable, split bool
}

// admit applies the session's settings to a statement. It reports whether the statement only changed a setting.
func (c *session) admit(call tns.Statement, s statement) (own bool, err error) {
	text := call.Text
	switch text {
	case "ALTER SESSION ENABLE PARALLEL DML", "ALTER SESSION DISABLE PARALLEL DML":
		if c.begun() {
			return true, ora(12841, "cannot alter the session parallel DML state within a transaction")
		}
		c.parallelDML = strings.Contains(text, "ENABLE")
		return true, nil
	case "ALTER SESSION SET OPTIMIZER_IGNORE_HINTS = TRUE":
		c.ignoresHints = true
		return true, nil
	case "ALTER SESSION SET ISOLATION_LEVEL = SERIALIZABLE":
		c.serializable = true
	}
	for _, table := range c.frozen {
		if strings.Contains(text, table) {
			return false, ora(12838, "cannot read/modify an object after modifying it in parallel")
		}
	}
	if !call.Commit && c.parallelDML && s.parallel && (!s.serial || c.ignoresHints) {
		c.frozen = append(c.frozen, s.target)
	}
	return false, nil
}
