package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/operate"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

const order = `{"topic":"orders","key":"42","type":"order.placed","data":{"total":7}}` + "\n"

func TestEnqueueKeepsEverything(t *testing.T) {
	s := cmdtest.Migrated(t)
	const id = "0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11"
	in := "\ufeff" + strings.Join([]string{
		`{"topic":"t","type":"all","key":"k","id":"` + id + `","data": {"b" : [1.0, "x\u00e9"], "b":2e3} ,"headers":{"tenant":"acme","X-A":"é"},"content_type":"application/vnd.x+json","revision":7}`,
		"",
		`   {"topic":"t","type":"no key, no data"}  ` + "\r",
		"\t",
		`{"topic":"t","type":"null key","key":null,"data":null}`,
		`{"topic":"t","type":"empty key","key":"","data_base64":""}`,
		`{"topic":"t","type":"bytes","data_base64":"AP8=","content_type":"application/octet-stream"}`,
		`{"data":"\ud83d\ude00","type":"any order","topic":"t","key":"\ufffd"}`,
	}, "\n") // no final newline
	if out := s.OK(in, "enqueue"); out != "6 messages enqueued\n" {
		t.Errorf("enqueue says %q, want 6 messages enqueued", out)
	}
	byType := make(map[string]cmdtest.Event)
	for _, e := range s.Deliver() {
		byType[e.Type] = e
	}
	all := byType["all"]
	if all.ID != id || all.Subject != "k" || string(all.Data) != `{"b" : [1.0, "x\u00e9"], "b":2e3}` || all.Tenant != "acme" ||
		all.Headers != `{"X-A":"é"}` || all.DataContentType != "application/vnd.x+json" || all.Revision != "7" {
		t.Errorf("the message with all fields was published as %+v, want every field as in the input", all)
	}
	if e := byType["no key, no data"]; e.Subject != "" || e.EmptyKey || e.Data != nil || e.DataBase64 != nil || e.Topic != "t" {
		t.Errorf("the message without key and data was published as %+v, want topic t, no key and no payload", e)
	}
	if e := byType["null key"]; e.EmptyKey || string(e.Data) != "null" {
		t.Errorf("the message with a null key was published as %+v, want no key and the payload null", e)
	}
	if e := byType["empty key"]; !e.EmptyKey || e.DataBase64 == nil || *e.DataBase64 != "" {
		t.Errorf("the message with an empty key was published as %+v, want an empty key and an empty payload", e)
	}
	if e := byType["bytes"]; e.DataBase64 == nil || *e.DataBase64 != "AP8=" {
		t.Errorf("the binary message was published as %+v, want the payload AP8= in base64", e)
	}
	if e := byType["any order"]; string(e.Data) != `"\ud83d\ude00"` || e.Subject != "\ufffd" {
		t.Errorf("the message with reordered fields was published as %+v, want key and payload as in the input", e)
	}
}

func TestEnqueueNothing(t *testing.T) {
	s := cmdtest.Migrated(t)
	for _, in := range []string{"", "\n \n", "[ ]\n", "\ufeff", "\xff\xfe"} {
		if out := s.OK(in, "enqueue", "--json"); !sameJSON(t, out, `{"enqueued":0,"transactions":0}`) {
			t.Errorf("enqueue of %q says %s, want no messages and no transactions", in, out)
		}
	}
}

func TestEnqueueDelays(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK(`{"topic":"t","type":"a","available_in":"1h"}`+"\n"+`{"topic":"t","type":"b","available_in":0.5e4}`+"\n"+
		`{"topic":"t","type":"c","available_in":0}`+"\n"+`{"topic":"t","type":"d","available_in":"0s"}`, "enqueue")
	if ready, scheduled := s.Status("ready"), s.Status("scheduled"); ready != 2 || scheduled != 2 {
		t.Errorf("%d ready and %d scheduled, want 2 and 2", ready, scheduled)
	}
}

func TestEnqueueRefuses(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK(`{"topic":"t","type":"x","id":"0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11"}`, "enqueue")
	for _, test := range []struct{ line, want string }{
		{`x`, "is not a JSON object"},
		{`"text"`, "is not a JSON object"},
		{`null`, "is not a JSON object"},
		{`{"topic":"t"`, "is not valid JSON at line 5, column 1"},
		{`{"topic":`, "ends too early"},
		{`{"topic":"t",}`, "is not valid JSON"},
		{`{"topic":"t" "type":"x"}`, "is not valid JSON"},
		{`{topic:"t"}`, "is not valid JSON"},
		{"{\"topic\":\"t\xff\",\"type\":\"x\"}", "is not valid UTF-8"},
		{`{"topic":"t","type":"x","Key":"k"}`, `field "Key" is unknown: use topic, key`},
		{`{"topic":"t","type":"x","payload":"k"}`, `field "payload" is unknown`},
		{`{"topic":"t","type":"x","key":"a","key":"b"}`, `field "key" is given twice`},
		{`{"topic":"t","type":"x","key":1}`, "key is not a string"},
		{`{"topic":"t","type":"x","key":"\ud800"}`, "key has half of a surrogate pair"},
		{`{"topic":"t","type":"x","key":"\ufffd\udc00"}`, "key has half of a surrogate pair"},
		{`{"topic":"t","type":"x","key":"a\u0000"}`, "key contains a NUL"},
		{`{"topic":"t","type":"x","key":"` + strings.Repeat("k", 513) + `"}`, "key has 513 bytes, the limit is 512"},
		{`{"type":"x"}`, "topic is empty"},
		{`{"topic":"","type":"x"}`, "topic is empty"},
		{`{"topic":null,"type":"x"}`, "topic is empty"},
		{`{"topic":"t"}`, "type is empty"},
		{`{"topic":"t","type":"x","data":1,"data_base64":""}`, "give one of them"},
		{`{"topic":"t","type":"x","data_base64":"a"}`, "is not base64"},
		{`{"topic":"t","type":"x","data_base64":5}`, "data_base64 is not a string"},
		{`{"topic":"t","type":"x","id":"7"}`, "id is not a UUID"},
		{`{"topic":"t","type":"x","id":"{0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11}"}`, "id is not a UUID"},
		{`{"topic":"t","type":"x","id":"00000000-0000-0000-0000-000000000000"}`, "id is all zeros"},
		{`{"topic":"t","type":"x","id":"0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11"}`, "id 0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11 is enqueued already"},
		{`{"topic":"t","type":"x","headers":[]}`, "headers is not an object of strings"},
		{`{"topic":"t","type":"x","headers":{"a":1}}`, `header "a" is not a string`},
		{`{"topic":"t","type":"x","headers":{"a":"","a":""}}`, `header "a" is given twice`},
		{`{"topic":"t","type":"x","headers":{"a b":""}}`, `headers name "a b"`},
		{`{"topic":"t","type":"x","headers":{"a":"x\ny"}}`, `headers value of "a"`},
		{`{"topic":"t","type":"x","content_type":7}`, "content_type is not a string"},
		{`{"topic":"t","type":"x","available_in":"soon"}`, "available_in is not a duration"},
		{`{"topic":"t","type":"x","available_in":-1}`, "available_in is not a duration"},
		{`{"topic":"t","type":"x","available_in":"-1s"}`, "available_in is not a duration"},
		{`{"topic":"t","type":"x","available_in":1e12}`, "too far away"},
		{`{"topic":"t","type":"x","revision":1.5}`, "revision is not a whole number"},
		{`{"topic":"t","type":"x","revision":"1"}`, "revision is not a whole number"},
		{`{"topic":"t","type":"x","revision":-1}`, "revision is -1"},
		{`{"topic":"t","type":"x","data":"` + strings.Repeat("p", 1<<20) + `"}`, "payload has 1048578 bytes, the limit is 1048576"},
		{"{" + strings.Repeat(" ", 3<<20), "has more than 2228224 bytes"},
	} {
		name := test.line
		if len(name) > 80 {
			name = name[:80]
		}
		t.Run(name, func(t *testing.T) {
			s.T = t
			text := s.Fails(cli.ExitFailed, order+"\n"+order+test.line+"\n"+order, []string{"enqueue"}, "line 4: ", test.want, "nothing was enqueued")
			if len(text) > 400 {
				t.Errorf("the error has %d bytes, want at most 400", len(text))
			}
		})
	}
	s.T = t
	if n := s.Status("ready"); n != 1 {
		t.Errorf("%d messages are ready, want only the 1 message that was enqueued earlier", n)
	}
}

// smallChunks lowers the chunk size, so that a few lines make several chunks.
func smallChunks(t *testing.T) {
	t.Helper()
	before := operate.ChunkMessages
	operate.ChunkMessages = 20
	t.Cleanup(func() { operate.ChunkMessages = before })
}

func TestEnqueueTransactions(t *testing.T) {
	smallChunks(t)
	line := func(n int) string { return fmt.Sprintf(`{"topic":"t","type":"x","key":"%d"}`+"\n", n) }
	in := func(n, bad int) string {
		var b strings.Builder
		for i := 1; i <= n; i++ {
			if i == bad {
				b.WriteString("bad\n")
				continue
			}
			b.WriteString(line(i))
		}
		return b.String()
	}
	for _, test := range []struct {
		name      string
		lines     int
		bad       int
		args      []string
		want      string
		committed int
	}{
		{"one, all good", 50, 0, nil, `{"enqueued":50,"transactions":1}`, 50},
		{"one, a whole chunk", 20, 0, nil, `{"enqueued":20,"transactions":1}`, 20},
		{"many", 50, 0, []string{"--tx-size", "2"}, `{"enqueued":50,"transactions":25}`, 50},
		{"many, a rest", 21, 0, []string{"--tx-size", "2"}, `{"enqueued":21,"transactions":11}`, 21},
		{"as large as a chunk", 40, 0, []string{"--tx-size", "20"}, `{"enqueued":40,"transactions":2}`, 40},
		{"larger than a chunk", 50, 0, []string{"--tx-size", "24"}, `{"enqueued":50,"transactions":3}`, 50},
		{"one line each", 3, 0, []string{"--tx-size", "1"}, `{"enqueued":3,"transactions":3}`, 3},
		{"one, the last is bad", 50, 50, nil, "nothing was enqueued", 0},
		{"many, one is bad", 50, 47, []string{"--tx-size", "2"}, "lines 1-46 are committed (46 messages), nothing after them", 46},
		{"many, the first of one is bad", 6, 5, []string{"--tx-size", "2"}, "lines 1-4 are committed", 4},
		{"larger than a chunk, one is bad", 100, 74, []string{"--tx-size", "24"}, "lines 1-72 are committed", 72},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := cmdtest.Migrated(t)
			args := append([]string{"enqueue"}, test.args...)
			if test.bad == 0 {
				if out := s.OK(in(test.lines, 0), append(args, "--json")...); !sameJSON(t, out, test.want) {
					t.Errorf("enqueue says %s, want %s", out, test.want)
				}
			} else {
				s.Fails(cli.ExitFailed, in(test.lines, test.bad), args, fmt.Sprintf("line %d: ", test.bad), test.want)
			}
			if n := s.Status("ready"); n != test.committed {
				t.Errorf("%d are ready, want %d", n, test.committed)
			}
		})
	}
}

func TestEnqueueRevisions(t *testing.T) {
	s := cmdtest.New(t)
	s.OK("", "migrate")
	const line = `{"topic":"t","type":"y","key":"k"%s}` + "\n"
	given := func(n int) string { return fmt.Sprintf(line, fmt.Sprint(`,"revision":`, n)) }
	plain := fmt.Sprintf(line, "")
	s.OK(plain+given(2)+plain, "enqueue", "--revisions")
	s.Fails(cli.ExitFailed, plain+given(6), []string{"enqueue", "--revisions"}, "line 2: revision is 6 and the next of its key is 5")
	s.OK(given(4), "enqueue", "--revisions")
	var got []string
	for _, e := range s.Deliver() {
		got = append(got, e.Revision)
	}
	if strings.Join(got, " ") != "1 2 3 4" {
		t.Errorf("got the revisions %q, want 1 2 3 4", got)
	}
}

// TestEnqueueNamesTheDuplicate repeats an id within a chunk, across chunks and across
// transactions. Engines differ in what an error does to an open transaction.
func TestEnqueueNamesTheDuplicate(t *testing.T) {
	smallChunks(t)
	onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) {
		id := func(n int) string { return fmt.Sprintf("0199d3c5-6a4e-7c1e-9a53-%012d", n) }
		for _, test := range []struct {
			name        string
			first, last int // lines with the same id
			args        []string
		}{
			{"in a chunk", 10, 14, nil},
			{"across chunks", 2, 42, nil},
			{"across transactions", 2, 42, []string{"--tx-size", "10"}},
			{"next to each other", 20, 21, nil},
		} {
			var in strings.Builder
			for i := 1; i <= 44; i++ {
				n := i
				if i == test.last {
					n = test.first
				}
				fmt.Fprintf(&in, `{"topic":"t","type":"x","id":"%s"}`+"\n", id(n))
			}
			s.Fails(cli.ExitFailed, in.String(), append([]string{"enqueue"}, test.args...),
				fmt.Sprintf("line %d: id %s is enqueued already", test.last, id(test.first)))
			want := 0
			if test.args != nil {
				want = 40
			}
			if n := s.Status("ready"); n != want {
				t.Errorf("%s: %d are ready, want %d", test.name, n, want)
			}
			s.OK("", "relay", "--publish", "discard:", "--until-empty")
		}
	})
}

func TestEnqueuePrintsIDs(t *testing.T) {
	smallChunks(t)
	s := cmdtest.Migrated(t)
	r := s.Run(strings.NewReader(strings.Repeat(order, 50)), "enqueue", "--print-ids")
	printed := strings.Fields(r.Out)
	if r.Code != cli.ExitOK || len(printed) != 50 || r.Err != "50 messages enqueued\n" {
		t.Fatalf("enqueue printed %d ids and ended with code %d and %q, want 50 ids and success", len(printed), r.Code, r.Err)
	}
	for i, e := range s.Deliver() { // all messages have one key, so they arrive in order
		if e.ID != printed[i] {
			t.Fatalf("message %d has the id %s, but enqueue printed %s", i, e.ID, printed[i])
		}
	}
	// The command prints only the ids of committed messages.
	if r := s.Run(strings.NewReader(strings.Repeat(order, 30)+"bad"), "enqueue", "--print-ids"); r.Code != cli.ExitFailed || r.Out != "" {
		t.Errorf("after a rollback, enqueue ended with code %d and printed %d bytes, want a failure and no ids", r.Code, len(r.Out))
	}
	r = s.Run(strings.NewReader(strings.Repeat(order, 30)+"bad"), "enqueue", "--print-ids", "--tx-size", "25")
	if r.Code != cli.ExitFailed || len(strings.Fields(r.Out)) != 25 {
		t.Errorf("enqueue ended with code %d and printed %d ids, want a failure and 25 ids", r.Code, len(strings.Fields(r.Out)))
	}
	s.Fails(cli.ExitUsage, "", []string{"enqueue", "--print-ids", "--json"}, "choose one")
}

func TestEnqueueMaxPayload(t *testing.T) {
	s := cmdtest.Migrated(t)
	big := `{"topic":"t","type":"x","data":"` + strings.Repeat("p", 3<<20) + `"}`
	s.Fails(cli.ExitFailed, big, []string{"enqueue"}, "line 1: has more than", "--max-payload")
	s.OK(big, "enqueue", "--max-payload", "4000000")
	s.Fails(cli.ExitFailed, order, []string{"enqueue", "--max-payload", "5"}, "payload has 11 bytes, the limit is 5")
	for _, args := range [][]string{{"--max-payload", "0"}, {"--tx-size", "0"}, {"--tx-size", "-1"}, {"--tx-size", "x"}} {
		s.Fails(cli.ExitUsage, "", append([]string{"enqueue"}, args...), "give a number above 0")
	}
}

// An interrupt ends the command even while it is waiting for input.
func TestEnqueueInterrupted(t *testing.T) {
	s := cmdtest.Migrated(t)
	in, feed := io.Pipe()
	defer feed.Close()
	ctx, cancel := context.WithCancelCause(t.Context())
	done := make(chan cmdtest.Result)
	go func() { done <- s.RunUntil(ctx, in, "enqueue", "--tx-size", "3") }()
	if _, err := io.WriteString(feed, strings.Repeat(order, 5)); err != nil {
		t.Fatal(err)
	}
	await.True(t, "the first commit", func() bool { return s.Status("ready") >= 3 })
	cancel(cli.SignalError{Signal: syscall.SIGINT})
	if r := <-done; r.Code != 130 || !strings.Contains(r.Err, "lines 1-3 are committed") {
		t.Errorf("the interrupted enqueue ended with %v, want code 130 and lines 1-3 committed", r)
	}
	if n := s.Status("ready"); n != 3 {
		t.Errorf("%d are ready, want 3", n)
	}
}

func TestEnqueueInputBreaks(t *testing.T) {
	s := cmdtest.Migrated(t)
	r := s.Run(io.MultiReader(strings.NewReader(strings.Repeat(order, 10)), iotest.ErrReader(errors.New("disk on fire"))), "enqueue")
	if r.Code != cli.ExitFailed || !strings.Contains(r.Err, "disk on fire") || !strings.Contains(r.Err, "nothing was enqueued") {
		t.Errorf("after a read error, enqueue ended with %v, want a failure that names the error and enqueues nothing", r)
	}
	if n := s.Status("ready"); n != 0 {
		t.Errorf("%d are ready after a read error, want 0", n)
	}
}
