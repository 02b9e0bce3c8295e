package shell_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/testing/platform"
)

// A shell reads a quoted string as one unchanged word.
func TestQuote(t *testing.T) {
	platform.NeedsUnix(t, "a shell takes a script as an argument")
	sh, err := exec.LookPath("sh")
	if err != nil {
		t.Skip("there is no sh")
	}
	for _, s := range []string{"", "plain-1.2:/@", "it's", `$(id) "x" \ &;*`, "a\nb", "-n", "日本", "~", "#", "a b"} {
		out, err := exec.CommandContext(t.Context(), sh, "-c", "printf %s. "+shell.Quote(s)).Output()
		if err != nil || string(out) != s+"." {
			t.Errorf("the shell read the quoted %q as %q (error %v), want it unchanged", s, out, err)
		}
	}
	if got := shell.Quote("plain-1.2:/@"); got != "plain-1.2:/@" {
		t.Errorf("Quote changed plain text to %s", got)
	}
}

func TestVisible(t *testing.T) {
	platform.NeedsUnix(t, "a shell takes a script as an argument")
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("there is no bash")
	}
	for _, s := range []string{"plain", "\n", "a\r\n\tb\n", "'\n'", "\\\n$HOME", "\x1bf", "\u202ea\u00a0", "\xff\ufffd"} {
		word := shell.Visible(shell.Quote(s))
		if strings.ContainsFunc(word, func(r rune) bool { return r < ' ' || r > '~' }) {
			t.Errorf("%q has an unprintable character", word)
		}
		out, err := exec.CommandContext(t.Context(), bash, "-c", "printf %s. "+word).Output()
		if err != nil || string(out) != s+"." {
			t.Errorf("the shell read %s as %q (error %v), want %q", word, out, err, s)
		}
	}
}
