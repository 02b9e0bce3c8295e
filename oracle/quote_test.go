package oracle_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/skeleton"
	"github.com/outbox-suite/outbox/oracle"
)

// FuzzNames checks that names change only the quoted identifiers of statements.
func FuzzNames(f *testing.F) {
	skeleton.Fuzz(f, oracle.New(), `""`, oracle.Rendered, strings.EqualFold)
}
