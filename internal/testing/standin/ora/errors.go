package ora

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/outbox-suite/outbox/internal/testing/standin/ora/tns"
)

// codes maps SQLSTATEs to ORA numbers. All others become ORA-00900, an invalid statement.
var codes = map[string]int{
	"23502": 1400,  // NULL refused
	"23503": 2292,  // foreign key
	"23514": 2290,  // check
	"25001": 1453,  // SET TRANSACTION is not first
	"25006": 16000, // read-only
	"28000": 1045,  // no privilege to log in
	"28P01": 1017,  // wrong password
	"3F000": 1918,  // no such schema
	"40001": 8177,  // cannot serialize
	"40P01": 60,    // deadlock
	"42501": 1031,  // no privilege
	"42701": 1430,  // column exists
	"42703": 904,   // no such column
	"42710": 955,   // name exists
	"428C9": 32795, // value for an identity
	"42P01": 942,   // no such table
	"42P07": 955,   // name exists
	"53300": 18,    // too many sessions
	"55P03": 30006, // lock not available
	"57P01": 1089,  // shutdown
	"O4080": 4080,  // no such trigger; see dictionary.sql
	"P0001": 20000, // RAISE_APPLICATION_ERROR
}

// tooLarge is the name prefix of the check constraints that imitate the length limit of a RAW column.
const tooLarge = "too_large_"

func ora(code int, text string) error { return &tns.Error{Code: code, Text: text} }

// concernsRow reports whether only a row's values have caused an error, so that the rest of an array runs.
func concernsRow(e *tns.Error) bool {
	return slices.Contains([]int{1, 1400, 2290, 2292, 12899, 20000}, e.Code)
}

// oracleError returns what Oracle would report in place of err. An error of the connection to PostgreSQL stays as it is.
func oracleError(err error) error {
	var pg *pgconn.PgError
	switch {
	case !errors.As(err, &pg):
		return err
	case pg.Code == "23505" && pg.SchemaName == "pg_catalog": // concurrent DDL
		return ora(955, pg.Message)
	case pg.Code == "23505":
		return ora(1, fmt.Sprintf("unique constraint (%s.%s) violated", pg.SchemaName, pg.ConstraintName))
	case pg.Code == "42501" && strings.Contains(pg.Message, "v$"):
		return ora(942, pg.Message)
	case strings.HasPrefix(pg.ConstraintName, tooLarge):
		return ora(12899, pg.Message)
	case codes[pg.Code] == 0:
		return ora(900, pg.Error())
	}
	return ora(codes[pg.Code], pg.Message)
}
