package sqlite_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/skeleton"
	"github.com/outbox-suite/outbox/sqlite"
)

// rendered returns all statements of a store.
func rendered(store dialect.Store) string {
	var b strings.Builder
	for _, step := range store.Steps() {
		b.WriteString(step.SQL)
	}
	for _, s := range sqlite.Statements(store) {
		b.WriteString(s.Text + "\n")
	}
	return b.String()
}

// FuzzNames checks that names change only the quoted identifiers of statements.
func FuzzNames(f *testing.F) {
	skeleton.Fuzz(f, sqlite.New(), `""`, rendered, nil)
}

func TestNamesComeBack(t *testing.T) { newFixture(t).CheckNamesComeBack("insertReady", 1000, "") }
