package oracle_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/oracle"
)

// TestVersions checks that the store refuses unsupported server versions.
func TestVersions(t *testing.T) {
	for version, want := range map[string]string{
		"12.2.0.1.0": "19c", "18.0.0.0.0": "19c", "19.0.0.0.0": "", "21.0.0.0.0": "", "23.0.0.0.0": "", "something else": "",
	} {
		got := oracle.TooOld(version)
		if (want == "") != (got == "") || !strings.Contains(got, want) {
			t.Errorf("TooOld(%q) = %q, want a text with %q (empty for a supported version)", version, got, want)
		}
	}
}

// TestGrants checks one grant of each role. Each statement must end a line.
func TestGrants(t *testing.T) {
	text := bound(t, odd).(dialect.Granter).Grants()
	for _, want := range []string{
		`GRANT INSERT ON "Odd x"."ORDER" TO outbox_producer;`, `GRANT SELECT, UPDATE (purge_at) ON "Odd x"."ORDER_META" TO outbox_relay;`,
		`GRANT SELECT ON "Odd x"."ORDER_LANE" TO outbox_operator;`, `GRANT SELECT, INSERT, DELETE ON "Odd x"."ORDER_INBOX" TO outbox_consumer;`,
	} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("the grants lack %q:\n%s", want, text)
		}
	}
}
