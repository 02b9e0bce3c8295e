package cli

import "testing"

func TestOnlyMisleadingTextIsEscaped(t *testing.T) {
	for _, s := range []string{"", `a "b" \`, "東京\u3000太郎", "می\u200cخواهم", "❤\ufe0f", "👩\u200d💻", "\ufffd"} {
		if Printable(s) != s || Escaped(s) != s {
			t.Errorf("%+q became %+q in a cell and %+q in a sentence, want it unchanged", s, Printable(s), Escaped(s))
		}
	}
	for s, want := range map[string]string{
		" a":             `" a"`,
		"a\t\"\\":        `"a\t\"\\"`,
		"a\u3000b":       `"a\u3000b"`,
		"東京\u3000":       `"東京\u3000"`,
		"a\u200cb":       `"a\u200cb"`,
		"a\u3164":        `"a\u3164"`,
		"a\ufe0f":        `"a\ufe0f"`,
		"\x1b\u202e\xff": `"\x1b\u202e\xff"`,
	} {
		if got := Printable(s); got != want {
			t.Errorf("Printable(%+q) = %s, want %s", s, got, want)
		}
	}
}
