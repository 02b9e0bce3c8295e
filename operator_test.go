package outbox

import "testing"

func TestReasonHidesTheKey(t *testing.T) {
	for _, c := range []struct{ key, why, want string }{
		{"order-42", "see order-42 and reorder-42", "see (key) and re(key)"},
		{"42", "42: ticket 1423, order #42", "(key): ticket 1423, order #(key)"},
		{"ann@example.com", "for Ann@Example.com", "for (key)"},
		{"", "ticket 7", "ticket 7"},
	} {
		if got := (&Operator{why: c.why}).hiding(c.key).why; got != c.want {
			t.Errorf("hiding in the reason %q the key %q gave %q, want %q", c.why, c.key, got, c.want)
		}
	}
}
