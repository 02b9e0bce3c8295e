package main

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// Package input tests the encodings and layouts of files.

func TestEnqueueExport(t *testing.T) {
	const id, indented = "0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11", "{\n  \"order\": {\n    \"id\": 42\n  }\n}"
	const empty = `"topic":"t","type":"x","key":null,"headers":null,"content_type":null,"data_base64":null,"expires_at":null,"revision":null`
	s := cmdtest.Migrated(t)
	s.OK(`{"id":null,`+empty+`}`+"\n"+`{"id":"`+id+`",`+empty+`,"data":`+indented+"}\n", "enqueue")
	if got := s.OK("", "show", "--raw", id); got != indented {
		t.Errorf("the payload is %q, want %q", got, indented)
	}
	got := s.Deliver()
	if len(got) != 2 {
		t.Fatalf("%d messages were published, want 2", len(got))
	}
	for _, e := range got {
		if e.EmptyKey || e.DataBase64 != nil || (e.Data != nil) != (e.ID == id) {
			t.Errorf("published %+v, want no key, and a payload only where data was given", e)
		}
	}
}

func TestEnqueueNamesTheObject(t *testing.T) {
	const m = `{"topic":"t","type":"x"}`
	s := cmdtest.Migrated(t)
	for _, test := range [][2]string{
		{"[", "line 1, object 1: is not valid JSON: it ends too early"},
		{"[" + m + ",", "line 1, object 2: is not valid JSON: it ends too early"},
		{"[" + m + "}", "line 1, object 2: is not valid JSON"},
		{"[" + m + ",\n[]]", "line 2, object 2: is not a JSON object"},
		{"[" + m + ",\n" + `{"type":"x"}]`, "line 2, object 2: topic"},
		{m + "{}", "line 1, object 2: topic"},
		{m + " x", "line 1, object 2: is not a JSON object"},
		{`[{"data":"` + strings.Repeat("x", 200<<10), "line 1, object 1: has more than"},
		{"{\n", "line 1: is not valid JSON: it ends too early"},
		{"\n\nx", "line 3: is not a JSON object"},
	} {
		s.Fails(cli.ExitFailed, test[0], []string{"enqueue", "--max-payload", "10"}, test[1], "nothing was enqueued")
	}
	// The size limit applies to each element, not to the whole array.
	in := "[" + strings.Repeat(strings.Replace(m, ",", ","+strings.Repeat(" ", 50<<10), 1)+",", 5) + "7]"
	s.Fails(cli.ExitFailed, in, []string{"enqueue", "--max-payload", "10", "--tx-size", "2"}, "object 6: ", "objects 1-4 are committed")
	if n := s.Status("ready"); n != 4 {
		t.Errorf("%d messages are ready, want 4", n)
	}
}
