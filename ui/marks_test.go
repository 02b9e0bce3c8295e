package ui_test

import (
	"html"
	"html/template"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/ui"
)

func TestOrdinaryTextHasNoMarks(t *testing.T) {
	for _, s := range []string{
		"山田\u3000太郎", "می\u200cخواهم", "«\u00a0Prix\u202f: 12\u00a0€\u00a0»", "‹ça›", "👩🏽\u200d💻 ❤\ufe0f 1\ufe0f\u20e3", "क्\u200dष", `C:\new\u{41}`,
	} {
		for _, format := range []func(string) template.HTML{ui.Exact, ui.Visible, ui.Lines} {
			if got := ui.Shown(format(s)); got != s {
				t.Errorf("%q is shown as %q", s, got)
			}
		}
	}
	if s := "سلام\u200f!"; ui.Shown(ui.Visible(s)) != s {
		t.Errorf("%q is shown as %q", s, ui.Visible(s))
	}
}

func TestMisleadingNamesHaveMarks(t *testing.T) {
	for s, want := range map[string]string{
		"a b": "a b", " a": "‹SPACE›a", "a  b": "a‹SPACE›‹SPACE›b", "山\u3000": "山‹U+3000›", "a\u00a01": "a‹U+00A0›1",
		"a\tb\r\n": "a‹TAB›b‹CR›‹LF›", "a\u200cb": "a‹U+200C›b", "می\u200c": "می‹U+200C›", "שלום\u200f": "שלום‹U+200F›",
		"\ufeffa\u200b\u00ad": "‹U+FEFF›a‹U+200B›‹U+00AD›", "a\ufe0f\u3164": "a‹U+FE0F›‹U+3164›", "‹CR›": "‹U+2039›CR›",
	} {
		if got := ui.Shown(ui.Exact(s)); got != want {
			t.Errorf("%q is shown as %q, want %q", s, got, want)
		}
	}
	if a, b := ui.Exact("é é"), ui.Exact("é\u00a0é"); strings.Contains(string(a), "<") || !strings.Contains(string(b), `class="space"`) {
		t.Errorf("two kinds of space are shown as %s and %s", a, b)
	}
}

func TestShownNamesReadBack(t *testing.T) {
	random := level.Rand(t)
	parts := []string{"a", " ", "\u00a0", "\n", "\r", "‹", "›", "CR", "U+0041", "U+", "\u200c", "م", "<", "&amp;", "\U000e0041"}
	for range 5000 {
		var b strings.Builder
		for range random.IntN(7) {
			b.WriteString(parts[random.IntN(len(parts))])
		}
		s := b.String()
		if got := ui.Unmarked(ui.Shown(ui.Exact(s))); got != s {
			t.Fatalf("%q is shown as %s, which reads as %q", s, ui.Exact(s), got)
		}
	}
}

func TestKeyIsFoundAsShown(t *testing.T) {
	box := uitest.NewBox(t, 1)
	c := client{t, uitest.NewPage(t, box, ui.Config{Token: token}), "jo"}
	keys := []string{"k", "k ", "k  ", "k‹SPACE›", "k\u200b", "k\r\n", "k\n"}
	for _, key := range keys {
		uitest.Put(t, box, message(key))
	}
	uitest.Drain(t, box, uitest.Refuse("no"))
	input := regexp.MustCompile(`name="key" value="([^"]*)"`)
	for _, key := range keys {
		shown := ui.Shown(ui.Exact(key))
		text := c.get("/find?key=" + url.QueryEscape(shown))
		c.sees(text, "Found 1 message", ">"+string(ui.Exact(key))+"</a>")
		if got := html.UnescapeString(input.FindStringSubmatch(text)[1]); got != shown {
			t.Errorf("the form has the key %q as %q, want %q", key, got, shown)
		}
		c.sees(c.get(c.link(text, string(ui.Exact(key))+"</a>")), ">"+string(ui.Exact(key))+"</a>")
		c.selects("/parked?key="+url.QueryEscape(shown), 1)
	}
}

func TestCutPayloadNamesTheCommand(t *testing.T) {
	box := uitest.NewBox(t, 1)
	m := message("k")
	m.Payload = []byte(strings.Repeat("x", 65<<10))
	id := uitest.Put(t, box, m)[0]
	uitest.Drain(t, box, uitest.Refuse("no"))
	c := client{t, uitest.NewPage(t, box, ui.Config{}), ""}
	c.sees(c.get("/parked/1?payload=1"), "outbox show --id "+id.String()+" --raw")
}
