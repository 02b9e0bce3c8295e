package pgtest

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
)

// Target returns a conformance target that reaches the server at dsn.
func Target(server *containers.Server, dsn string) conformance.Target {
	target := enginetest.Target(Engine, server, dsn, "5432")
	target.Demote = func(ctx context.Context, conn *sql.Conn) error {
		_, err := conn.ExecContext(ctx, "SET default_transaction_read_only = on")
		return err
	}
	for _, zone := range []string{"UTC", "Asia/Kathmandu", "America/St_Johns", fold(time.Now().Add(30 * time.Minute)), fold(time.Now().Add(-30 * time.Minute))} {
		target.Zones = append(target.Zones, enginetest.Opener(Engine, dsns.With(dsn, "TimeZone", zone)))
	}
	return target
}

// fold returns a POSIX time zone whose clocks go back an hour at the given moment.
func fold(moment time.Time) string {
	at := moment.UTC().Add(time.Hour) // in local time before the change
	day := at.YearDay()
	if at.Month() > time.February && at.AddDate(0, 0, -at.YearDay()+1).AddDate(0, 1, 28).Month() == time.February {
		day-- // the J form of a day does not count February 29
	}
	return fmt.Sprintf("AAA0BBB-1,J%d/0,J%d/%s", max(1, day-100), day, at.Format("15:04:05"))
}
