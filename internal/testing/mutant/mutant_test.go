package mutant_test

import (
	"slices"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/mutant"
)

func TestOf(t *testing.T) {
	for text, want := range map[string][]string{
		"UPDATE t SET a = 1, b = ? -- c = d\nWHERE e = ?": {
			"UPDATE t SET a = 1, b = ? -- c = d\nWHERE e >= ?",
			"UPDATE t SET a = 1, b = ? -- c = d\nWHERE e <= ?",
		},
		"WHERE a > $1 AND b = 'x = y'": {
			"WHERE a >= $1 AND b = 'x = y'",
			"WHERE (a > $1 OR 1 = 1) AND b = 'x = y'",
			"WHERE a > $1 AND (b = 'x = y' OR 1 = 1)",
		},
		"WHERE (a <= clock_timestamp() OR b)": {
			"WHERE ((a <= clock_timestamp() OR b) OR 1 = 1)",
			"WHERE ((a <= clock_timestamp() AND 1 = 0) OR b)",
			"WHERE (a <= clock_timestamp() OR (b AND 1 = 0))",
		},
		"WHERE a << 1 = b >> $1": {
			"WHERE a << 1 >= b >> $1",
			"WHERE a << 1 <= b >> $1",
		},
		"LIMIT $1 FOR UPDATE SKIP LOCKED": {
			"LIMIT $1 + 1 FOR UPDATE SKIP LOCKED",
			"LIMIT $1 - 1 FOR UPDATE SKIP LOCKED",
			"LIMIT $1 ",
			"LIMIT $1 FOR UPDATE",
		},
	} {
		var got []string
		for _, m := range mutant.Of(text) {
			got = append(got, m.Text)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q:\n got %q\nwant %q", text, got, want)
		}
	}
}
