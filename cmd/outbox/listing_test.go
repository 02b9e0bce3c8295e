package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func payloadsOf(events []cmdtest.Event) string {
	var all []string
	for _, e := range events {
		all = append(all, string(e.Data))
	}
	return strings.Join(all, " ")
}

// enqueueData enqueues messages of one key.
func enqueueData(s *cmdtest.Shell, key string, data ...string) {
	for _, d := range data {
		s.OK(fmt.Sprintf(`{"topic":"orders","type":"t","key":%q,"data":%s}`, key, d), "enqueue")
	}
}

func TestEditFeedsAListingBack(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) {
		enqueueData(s, "k", `"wrong 1"`, `"fine"`, `"wrong 3"`)
		s.Refuse()
		list := func(more ...string) string {
			listing := s.OK("", append([]string{"parked", "--json", "--payload"}, more...)...)
			return "edit --file " + cmdtest.File(t, strings.ReplaceAll(listing, "wrong", "right"))
		}
		s.Says(cli.ExitOK, list("--limit", "1")+" --dry-run", "ends early")
		edit := list()
		out := s.Says(cli.ExitOK, edit+" --dry-run", "2 messages would be edited: 1 dead, 1 held", "earlier try of 1 message may have arrived", "skips 1 message")
		hides(t, out, "ends early")
		s.Says(cli.ExitOK, "audit", "nothing is in the audit")
		s.Says(cli.ExitOK, edit+" --json", `"edited": 2`)
		s.Says(cli.ExitOK, edit, "0 messages edited")
		if got := payloadsOf(s.Deliver()); got != `"right 1" "fine" "right 3"` {
			t.Errorf("got %s", got)
		}
		s.Says(cli.ExitOK, edit, "0 messages edited", "2 messages whose payload is the new one")
		if audit := s.OK("", "audit"); strings.Count(audit, "SHA-256") != 2 {
			t.Errorf("want two edits in the audit, got:\n%s", audit)
		}
	})
}

func TestEditKeepsAPausedKeyInOrder(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK("", "pause", "--topic", "orders")
	s.OK(`{"id":"`+refusedID+`","topic":"orders","type":"t","key":"k","data":-110}`, "enqueue")
	enqueueData(s, "k", "120")
	edit := "requeue --id " + refusedID + " --payload-file " + cmdtest.File(t, "110")
	s.Says(cli.ExitFailed, edit, "is ready", "must shelve it")
	s.Says(cli.ExitOK, "parked --json --payload", "ready messages match")
	s.Deliver()
	hides(t, s.Says(cli.ExitOK, edit, "1 message edited, and stays shelved"), "arrived")
	s.OK("", "resume", "--topic", "orders")
	if got := payloadsOf(s.Deliver()); got != "110 120" {
		t.Errorf("got %s", got)
	}
	s.Says(cli.ExitFailed, edit, "published already")
}

func TestEditTakesNoListingAsAPayload(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK(`{"id":"`+refusedID+`","topic":"t","type":"t","data":1,"available_in":"1h"}`, "enqueue")
	const edit = "edit --id " + refusedID + " --payload-file "
	for _, command := range []string{"parked", "show " + refusedID} {
		listing := s.OK("", strings.Fields(command+" --json --payload")...)
		s.Says(cli.ExitFailed, edit+cmdtest.File(t, listing), "holds a listing")
	}
	s.Says(cli.ExitOK, edit+cmdtest.File(t, `{"payload_sha256":"00"}`), "1 message edited")
}

func TestEditCountsWhatWillExpire(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) {
		enqueueData(s, "k", `"wrong"`)
		s.OK(`{"topic":"t","type":"t","key":"k","data":"wrong","expires_at":"2020-01-01T00:00:00Z"}
			{"topic":"t","type":"t","data":"wrong","available_in":"2h","expires_in":"3h"}
			{"topic":"aged","type":"t","data":"wrong","available_in":"2h"}`, "enqueue")
		s.Refuse()
		listing := strings.ReplaceAll(s.OK("", "parked", "--json", "--payload"), "wrong", "right")
		edit := "edit --dry-run --file " + cmdtest.File(t, listing)
		s.Says(cli.ExitOK, edit, "4 messages would be edited", "1 message will expire")
		s.Says(cli.ExitOK, "expire --topic aged --after 1h")
		s.Says(cli.ExitOK, edit, "2 messages will expire")
	})
}

func TestEditCountsTheRefusalsThatItOmits(t *testing.T) {
	var unknown strings.Builder
	for range 12 {
		fmt.Fprintf(&unknown, `{"id":"%s","data":1}`, uuid.New())
	}
	cmdtest.Migrated(t).Says(cli.ExitFailed, "edit --file "+cmdtest.File(t, unknown.String()), "12 of 12", "and 2 more")
}

func TestEditReadsListings(t *testing.T) {
	const (
		old     = `{"n":9007199254740993, "x":1.10}`
		changed = `{"n":9007199254740993,"x":2}`
		one     = `{ID,"data":` + changed + `}`
	)
	for _, c := range []struct{ input, stored, says string }{
		{one, changed, `changes "x" in 1 message`},
		{`{ID,"data":{"x": 1.1, "y": [1]}}`, `{"x":1.10,"y":[1]}`, "adds \"y\" in 1 message\nthis removes \"n\""},
		{`{ID,"data":{"x": "2"}}`, `{"x":"2"}`, `changes "x" from a number to a string in 1 message`},
		{`{ID,"data":null}`, "null", "replaces the whole payload"},
		{`{ID,"payload_bytes":3,"data":{"x":2}}`, old, "--payload"},
		{`{ID}`, old, "neither"},
		{`{ID,"data":1,"data_base64":null,"payload_sha256":null,"payload_bytes":null,"topic":null,"headers":null,"result":null}`, "1", ""},
		{`{ID,"data":1,"headers":{"a":null}}`, "1", ""},
		{`{ID,HASH,"data_base64":"/w==","data":null}`, old, "must be JSON"},
		{`{ID,HASH,EXACT,"data":null}`, "null", "replaces the whole payload"},
		{"\ufeff[\r\n" + one + "]\r\n", changed, ""},
		{`{"messages":[],"next_after":1} {"messages":[` + one + `],"next_after":null}`, changed, ""},
		{`{"outboxes":[{"name":"a","result":{"messages":[` + one + `]}}]}`, changed, ""},
		{`{ID,HASH,EXACT,"data":{ "x": "<ä>" }}`, `{"x":"<ä>"}`, ""},
		{`{ID,HASH,"data_base64":"WyBd"}`, "[ ]", ""},
		{`{ID,HASH,EXACT,"data":{"x":1.1,"n":9007199254740993}}`, old, "as listed"},
		{`{ID,"data":{"x":11e-1,"n":9007199254740993}}`, old, "new one already"},
		{`{ID,HASH,EXACT}`, old, "as listed"},
		{`{ID,HASH,EXACT,"data":{"n":9007199254740992,"x":2}}`, old, "rounded"},
		{`{ID,HASH,"data_base64":"WyBd","data":1}`, old, "delete one"},
		{`{ID,"data_base64":"WyBd","data":1}`, old, "changed since"},
		{`{ID,"payload_sha256":"00","data":1}`, old, "changed since"},
		{`{ID,"data_base64":"/w==","data":1}`, old, "not JSON"},
		{`{ID,"data_base64":"?"}`, old, "not base64"},
		{"{ID,\"data\":\"\xe4\"}", old, "UTF-8"},
		{`{ID,"data":1,"topic":"other"}`, old, "field topic"},
		{`{ID,"data":1,"headers":{"a":"b"}}`, old, "field headers"},
		{`{ID,"payload_bytes":3}`, old, "--payload"},
		{one + one, old, "twice"},
		{one + `{"id":"` + sentID + `","data":1}`, old, "1 of 2 cannot be edited"},
		{"[" + one, old, "ends too early"},
		{one + "]", old, "message 2: is not a message"},
		{one + "7", old, "message 2: is not a message"},
		{changed, old, "not a message"},
		{strings.Repeat("[", 100), old, "not a message"},
		{`{ID,"data":"` + strings.Repeat("x", 2<<20) + `"}`, old, "--max-payload"},
		{" \n", old, "is empty"},
	} {
		s := cmdtest.Migrated(t)
		exact, _ := json.Marshal([]byte(old))
		fill := strings.NewReplacer("ID", `"id":"`+refusedID+`"`, "EXACT", `"data_base64":`+string(exact),
			"HASH", fmt.Sprintf(`"payload_sha256":"%x"`, sha256.Sum256([]byte(old))))
		s.OK(fill.Replace(`{ID,EXACT,"topic":"t","type":"t","content_type":"application/json","available_in":"1h"}`), "enqueue")
		r := s.Run(strings.NewReader(fill.Replace(c.input)), "edit", "--max-payload", "100")
		stored := s.OK("", "show", "--raw", refusedID)
		if stored != c.stored || !strings.Contains(r.Err, c.says) || c.stored != old && r.Code != 0 {
			t.Errorf("%.100q: stored %s, with %v", c.input, stored, r)
		}
	}
}

func TestEditCountsEarlierEdits(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) {
		s.OK(`{"id":"`+refusedID+`","topic":"t","type":"t","data":"wrong","available_in":"1h"}
			{"topic":"t","type":"t","data":"wrong","available_in":"1h"}`, "enqueue")
		one := "edit --json --id " + refusedID + " --payload-file "
		hides(t, s.Says(cli.ExitOK, one+cmdtest.File(t, `"still wrong"`)), "earlier edit", "edited_before")
		s.Says(cli.ExitOK, one+cmdtest.File(t, `"wrong again"`), "1 message that an earlier edit", `"edited_before": 1`)

		all := "edit --file " + cmdtest.File(t, strings.ReplaceAll(s.OK("", "parked", "--json", "--payload"), "wrong", "right"))
		s.Says(cli.ExitOK, all+" --dry-run", "2 messages would be edited", "1 message that an earlier edit")
		s.Says(cli.ExitOK, all+" --json", `"edited": 2`, `"edited_before": 1`)
		hides(t, s.Says(cli.ExitOK, all, "0 messages edited"), "earlier edit")
	})
}
