package mysql_test

import (
	"testing"

	"github.com/outbox-suite/outbox/mysql"
)

// TestNextSeq finds the counter in a table definition and ignores lookalikes.
func TestNextSeq(t *testing.T) {
	for create, want := range map[string]int64{
		"CREATE TABLE `x` (\n  `a` int\n) ENGINE=InnoDB AUTO_INCREMENT=42 DEFAULT CHARSET=utf8mb4": 42,
		"CREATE TABLE `x` (\n  `a` int\n) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4":                   1,
		"CREATE TABLE `) AUTO_INCREMENT=7` (\n  `a` int COMMENT ') AUTO_INCREMENT=7'\n)":           1,
		"CREATE TABLE `x` (\n  `a` int\n) AUTO_INCREMENT=99999999999999999999":                     1,
	} {
		if got := mysql.NextSeq(create); got != want {
			t.Errorf("NextSeq(%q) = %d, want %d", create, got, want)
		}
	}
}
