//go:build outbox_nomodernc

package mattn_test

import (
	"database/sql"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/sqlite"
)

func TestOnlyOwnDriver(t *testing.T) {
	if got := sql.Drivers(); !slices.Equal(got, []string{"sqlite3"}) {
		t.Errorf("the drivers are %q, want only mattn's", got)
	}
	_, err := sqlite.Open(filepath.Join(t.TempDir(), "shop.db"))
	if err == nil || !strings.Contains(err.Error(), "outbox_nomodernc") || !strings.Contains(err.Error(), "sql.Open") {
		t.Errorf("Open returned %v, want an error that names the tag and the remedy", err)
	}
}
