package main

import (
	"os"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
	_ "github.com/outbox-suite/outbox/internal/testing/goclock"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

func TestRebuild(t *testing.T) { testRebuild(t, false) }

func TestRebuildWithRevisions(t *testing.T) {
	level.Long(t, "waits for each key's first revision")
	testRebuild(t, true)
}

func testRebuild(t *testing.T, revisions bool) {
	const want = `billing has 10 wrong invoices, and orders has purged their messages
billing2 agrees with orders
billing is removed
billing2 has 0 wrong invoices
the warehouse has 0 wrong parcels
0 orders got no mail, or several
`
	bubble.Test(t, func(t *testing.T) {
		var out strings.Builder
		run(t.Context(), &out, t.TempDir(), revisions)
		if out.String() != want {
			t.Errorf("the example printed\n%s\nwant\n%s", &out, want)
		}
	})
}
