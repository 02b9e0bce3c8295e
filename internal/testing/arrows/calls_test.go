package arrows

import (
	"regexp"
	"strings"
	"testing"
)

func TestContainersNeedARequest(t *testing.T) {
	t.Parallel()
	for name, code := range goFiles(t, "conformance/containers", "internal/testing/arrows", "internal/testing/optin") {
		if strings.Contains(code, "containers.Main(") {
			t.Errorf("%s lets go test pull images unasked: call optin.Main", name)
		}
		if strings.Contains(code, "containers.Servers(") {
			t.Errorf("%s joins the gate unasked: call optin.Servers", name)
		}
	}
}

// On SQL Server, the QueryRow of database/sql can end its transaction.
func TestStatementsReadTheirWholeReply(t *testing.T) {
	t.Parallel()
	otherEngines := []string{"postgres", "mysql", "oracle", "sqlite", "bench", "examples", "internal/harness/bench/baseline"}
	call := regexp.MustCompile(`(?m)^[^/\n]*\.QueryRowContext\(`)
	for name, code := range productFiles(t, append(otherEngines, "conformance/containers", "internal/testing", "test")...) {
		if call.MatchString(code) && name != "dialect/db.go" { // LookUp also serves transactions that have no other method
			t.Errorf("%s calls QueryRowContext: use sqlstore.QueryRow", name)
		}
	}
}
