package shopfile

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

const cleanFile = `defaults:
  publish: 'discard:'
outboxes:
  orders:
    dsn: "sqlite:orders.db"
    workers: 4
  tenants:
    dsn-env: DSN
    schema: café_*
    listen: true
`

// settingsIn returns the file's values, by entry and key.
func settingsIn(t *testing.T, file string) (map[string]string, error) {
	t.Helper()
	entries, err := Read(cmdtest.File(t, file))
	all := make(map[string]string)
	for _, e := range entries {
		for _, s := range e.settings {
			all[e.Name+" "+s.key] = s.value
		}
	}
	return all, err
}

func TestFilesAsTheyAreSaved(t *testing.T) {
	t.Parallel()
	want, err := settingsIn(t, cleanFile)
	if err != nil || len(want) != 7 {
		t.Fatalf("the clean file gives %v, %v", want, err)
	}
	with := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(cleanFile) }
	const same = 0
	for _, test := range []struct {
		name, file string
		line       int
		cause      string
	}{
		{"byte order mark", "\ufeff" + cleanFile, same, ""},
		{"two marks", "\ufeff\ufeff" + cleanFile, same, ""},
		{"joined files", with("outboxes", "\ufeffoutboxes") + "\x1a", same, ""},
		{"UTF-16LE", cmdtest.UTF16("\ufeff"+cleanFile, false), same, ""},
		{"UTF-16BE", cmdtest.UTF16("\ufeff"+cleanFile, true), same, ""},
		{"CRLF", with("\n", "\r\n"), same, ""},
		{"CR", with("\n", "\r"), same, ""},
		{"no final line end", strings.TrimSpace(cleanFile), same, ""},
		{"trailing blanks", with("\n", " \t\n \n", "_*", "_*\u00a0"), same, ""},
		{"tab after the colon", with(": ", ":\t"), same, ""},
		{"anything in a comment", with("4\n", "4 # “a”\u00a0\u200b\\\n"), same, ""},
		{"document markers", "%YAML 1.1\n---\n" + cleanFile + "...\n---\n", same, ""},
		{"anchors", "x-a: &a {workers: 4}\nx-b: &b listen\n" + with("workers: 4", "<<: *a", "listen", "*b "), same, ""},
		{"other spellings", with("café_*", "|\n      café_*", "4", `!!str 4`, "true", "Yes"), same, ""},

		{"UTF-16 without a mark", cmdtest.UTF16(with("é", "e"), false), 1, "UTF-16 without a byte order mark"},
		{"half a unit", cmdtest.UTF16("\ufeff"+cleanFile, false) + "\n", 11, "not valid UTF-16"},
		{"Latin-1", with("é_*", "\xe9", "\n", "\r"), 9, "not valid UTF-8"},
		{"padded with zeros", cleanFile + "\x00\x00", 11, "zero byte"},
		{"curly quotes", with("café_*", "“café_*”"), 9, "curly quotes"},
		{"zero-width space", with("café_*", "'café_*\u200b'"), 9, "invisible"},
		{"no-break space before a comment", with("_*", "_*\u00a0# all"), 9, "special space"},
		{"no-break space after a colon", with("workers: ", "workers:\u00a0"), 6, "no-break"},
		{"indented with no-break spaces", with("  ", "\u00a0\u00a0"), 2, "no-break"},
		{"indented with a tab", with("    listen", "\tlisten"), 10, "instead of tabs"},
		{"indented too little", with("    listen", "   listen"), 10, "indent"},
		{"no space after a colon", with("workers: ", "workers:"), 6, "after each colon"},
		{"quote not closed", with(`db"`, "db"), 5, "not valid YAML"},
		{"pattern not quoted", with("café_*", "*_eu"), 9, "quote values"},
		{"Windows path with escapes", with("orders.db", `data\new\app.db`), 5, "single quotes"},
		{"Windows path without", with("orders.db", `C:\data`), 5, "single quotes"},
		{"tag", with("café_*", "!ENV SCHEMA"), 9, "YAML tag"},
		{"code fence", "```yaml\n" + cleanFile + "```\n", 1, "remove this line"},
		{"YAML 1.2", "%YAML 1.2\n---\n" + cleanFile, 1, "remove this line"},
		{"two documents", cleanFile + "---\n" + cleanFile, 11, "second document"},
		{"empty", "\ufeff\r\n", 1, "is empty"},
	} {
		got, err := settingsIn(t, test.file)
		first, _, _ := strings.Cut(fmt.Sprint(err), "\n")
		if test.line == same && (err != nil || !maps.Equal(got, want)) {
			t.Errorf("%s: got %v, %v; want %v", test.name, got, err, want)
		}
		if test.line != same && (!strings.Contains(first, fmt.Sprintf(":%d: ", test.line)) || !strings.Contains(first, test.cause)) {
			t.Errorf("%s: got %v; want line %d and %q", test.name, err, test.line, test.cause)
		}
	}
}

func TestUnusualValuesAreKept(t *testing.T) {
	t.Parallel()
	for written, want := range map[string]string{
		`'sqlite:data\new #1.db'`:       `sqlite:data\new #1.db`,
		"sqlite:Ann’s\u3000注文.db":       "sqlite:Ann’s\u3000注文.db",
		"|\n      host=a\n      user=b": "host=a\nuser=b",
	} {
		got, err := settingsIn(t, strings.Replace(cleanFile, `"sqlite:orders.db"`, written, 1))
		if err != nil || got["orders dsn"] != want {
			t.Errorf("%q: got %q, %v; want %q", written, got["orders dsn"], err, want)
		}
	}
}
