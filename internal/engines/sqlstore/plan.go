package sqlstore

import (
	"errors"
	"fmt"
	"strings"
)

// A numberedError is a driver's error with the server's number.
type numberedError interface {
	error
	SQLErrorNumber() int32
}

// noPlan is the number of the error for a statement whose hints allow no plan.
const noPlan = 8622

// explainPlan names the statement in a noPlan error, and returns any other error as it is. The server advises a
// retry without the hints. We never do that, because a key's order and a relay's progress depend on the plans.
func explainPlan(err error, statement string) error {
	if e, ok := errors.AsType[numberedError](err); !ok || e.SQLErrorNumber() != noPlan {
		return err
	}
	return fmt.Errorf("%w: the outbox needs these hints, so please report this error and the server's version "+
		"at https://github.com/outbox-suite/outbox/issues; the statement begins %.1000q", err, strings.TrimSpace(statement))
}
