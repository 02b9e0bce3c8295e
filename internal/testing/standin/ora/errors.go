package ora

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/sijms/go-ora/v2/network"
)

// codes maps SQLSTATEs to ORA numbers. All others become ORA-00900, an invalid statement.
var codes = map[string]int{
	"23502": 1400,  // NULL refused
	"23503": 2292,  // foreign key
	"23514": 2290,  // check
	"25001": 1453,  // SET TRANSACTION is not first
	"25006": 16000, // read-only
	"28P01": 1017,  // wrong password
	"3F000": 942,   // no such schema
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

func ora(code int, text string) error {
	err := network.NewOracleError(code)
	err.ErrMsg = fmt.Sprintf("ORA-%05d: %s", code, text)
	return err
}

func isCode(err error, code int) bool {
	e, ok := errors.AsType[*network.OracleError](err)
	return ok && e.ErrCode == code
}

// oracleError returns what go-ora would report in place of err.
func oracleError(err error) error {
	var pg *pgconn.PgError
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return network.NewOracleError(1013)
	case errors.Is(err, pgconn.ErrConnClosed):
		return driver.ErrBadConn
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
