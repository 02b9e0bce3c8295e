package mysql_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/mysql"
)

// TestVersions checks that the store refuses server versions on which its statements fail or
// misbehave.
func TestVersions(t *testing.T) {
	for version, want := range map[string]string{
		"5.7.44-log":                       "8.0.13",
		"8.0.12":                           "8.0.13",
		"8.0.13":                           "",
		"8.4.5-0ubuntu0":                   "",
		"9.7.4":                            "",
		"10.5.29-MariaDB-log":              "10.6",
		"5.5.5-10.5.8-MariaDB":             "10.6",
		"10.6.1-MariaDB":                   "",
		"5.5.5-10.11.18-MariaDB-0+deb12u1": "",
		"11.8.9-MariaDB-4 from Debian":     "",
		"something else":                   "",
	} {
		got := mysql.TooOld(version)
		if (want == "") != (got == "") || !strings.Contains(got, want) {
			t.Errorf("TooOld(%q) = %q, want a text with %q (empty for a supported version)", version, got, want)
		}
	}
}
