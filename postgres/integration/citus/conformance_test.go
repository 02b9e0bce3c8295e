package citus_test

import (
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/citus"
	"github.com/outbox-suite/outbox/internal/testing/pgtest"
)

func TestConformance(t *testing.T) {
	f := unmigrated(t, citus.DSN(t))
	f.Exec("CREATE SCHEMA {schema}")
	f.Exec(distributeSQL)
	target := pgtest.Target(new(containers.Server), f.DSN)
	target.Schema = f.Tables.Schema
	target.MoveTo = new(target)
	conformance.Run(t, target)
}
