package sqlserver_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/sqlserver"
)

// TestGrants checks that each role gets grants, one table per statement, with no placeholder
// left.
func TestGrants(t *testing.T) {
	store, err := sqlserver.New().Bind(dialect.Tables{Schema: `Odd "x]"`, Prefix: "order", Lanes: 3})
	if err != nil {
		t.Fatal(err)
	}
	text := store.(dialect.Granter).Grants()
	roles := make(map[string]int)
	for statement := range strings.SplitSeq(comments.ReplaceAllString(text, ""), ";\n") {
		statement = strings.TrimSpace(statement)
		if statement == "" {
			continue
		}
		head, role, ok := strings.Cut(statement, " TO outbox_")
		if !ok || !strings.HasPrefix(head, "GRANT ") || strings.Count(head, ` ON OBJECT::[Odd "x]]"].[order`) != 1 {
			t.Errorf("not foreseen: %s", statement)
		}
		roles[role]++
	}
	if len(roles) != 4 || strings.ContainsAny(text, "{}") {
		t.Errorf("roles: %v in\n%s", roles, text)
	}
}
