package main

import (
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// inUTF16 encodes text with each unit's high byte at index high.
func inUTF16(text string, high int) string {
	var b []byte
	for _, u := range utf16.Encode([]rune(text)) {
		var unit [2]byte
		unit[high], unit[1-high] = byte(u>>8), byte(u)
		b = append(b, unit[:]...)
	}
	return string(b)
}

func TestEnqueueForms(t *testing.T) {
	const fields = `"topic":"t","type":"x","key":"é😀�","data":[1.0, "上"]`
	s, n := cmdtest.Migrated(t), 0
	for _, form := range []string{"{%}\r\n{%}", "{%}\n\ufeff{%}\n", "[{%},{%}]", "\n [\r\n {\r\n%\r\n },\r\n {%}\r\n]\r\n", "{\r\n%\r\n}\r\n{\n%\n}"} {
		text := strings.ReplaceAll(form, "%", fields)
		for _, text := range []string{text, "\ufeff" + text} {
			for _, in := range []string{text, inUTF16(text, 0), inUTF16(text, 1)} {
				if r := s.Run(iotest.OneByteReader(strings.NewReader(in)), "enqueue"); r.Out != "2 messages enqueued\n" {
					t.Errorf("enqueue of %q ended with %v, want 2 messages enqueued", in, r)
				}
				n += 2
			}
		}
	}
	for _, empty := range []string{"[]", "[ ]\n", "\ufeff", "\xff\xfe"} {
		s.OK(empty, "enqueue")
	}
	got := s.Deliver()
	if len(got) != n {
		t.Errorf("%d messages were published, want %d", len(got), n)
	}
	for _, e := range got {
		if e.Subject != "é😀�" || string(e.Data) != `[1.0, "上"]` {
			t.Errorf("published the key %q and the payload %s, want them as in the input", e.Subject, e.Data)
		}
	}
}

func TestEnqueueRefusesBrokenForms(t *testing.T) {
	const m = `{"topic":"t","type":"x"}`
	s := cmdtest.Migrated(t)
	for _, test := range [][2]string{
		{"[", "object 1: is not valid JSON: it ends too early"},
		{"[" + m, "object 2: is not valid JSON: it ends too early"},
		{"[" + m + ",", "object 2: is not valid JSON: it ends too early"},
		{"[" + m + ",]", "object 2: is not valid JSON"},
		{"[" + m + "}", "object 2: is not valid JSON"},
		{"[" + m + m + "]", "object 2: is not valid JSON"},
		{"[" + m + "][]", "follows the end of the array"},
		{"[" + m + ",7]", "object 2: is not a JSON object"},
		{"[" + m + `,{"type":"x"}]`, "object 2: topic"},
		{`["` + strings.Repeat("x", 200<<10), "object 1: has more than"},
		{"{\n", "object 1: is not valid JSON: it ends too early"},
		{"\n\nx", "line 3: is not a JSON object"},
		{inUTF16(m+"\n", 1) + "{", "line 2: is not valid UTF-16"},
		{inUTF16(`[{"key":"`, 1) + "\x3d\xd8" + inUTF16(`"}]`, 1), "object 1: is not valid UTF-16"},
		{"\xff\xfe\x00\x00{\x00\x00\x00", "UTF-32"},
	} {
		s.Fails(cli.ExitFailed, test[0], []string{"enqueue", "--max-payload", "10"}, test[1], "nothing was enqueued")
	}
	// The size limit applies to each element, not to the whole array.
	in := "[" + strings.Repeat(m+strings.Repeat(" ", 50<<10)+",", 5) + "7]"
	s.Fails(cli.ExitFailed, inUTF16(in, 1), []string{"enqueue", "--max-payload", "10", "--tx-size", "2"}, "object 6: ", "objects 1-4 are committed")
	if n := s.Status("ready"); n != 4 {
		t.Errorf("%d messages are ready, want 4", n)
	}
}
