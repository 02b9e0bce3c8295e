package outbox_test

import (
	"crypto/sha256"
	"errors"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
)

// withBadPayload returns an outbox with one dead message, whose payload is "EURO", after a further statement.
func withBadPayload(t *testing.T, statement string) (*outbox.Outbox, uuid.UUID) {
	t.Helper()
	o := migrated(t, outbox.Config{Limits: outbox.Limits{Payload: 20, Headers: 10}})
	ids, err := enqueue(t, o, outbox.Message{Topic: "t", Type: "t", Payload: []byte(`"EURO"`), Headers: map[string]string{"a": "b"}, Delay: 1})
	if err != nil {
		t.Fatal(err)
	}
	_, err = o.DB().ExecContext(t.Context(), `UPDATE outbox_parked SET state = 'dead', seq = 1, available_at = NULL;`+statement)
	if err != nil {
		t.Fatal(err)
	}
	return o, ids[0]
}

func requeueEdited(t *testing.T, o *outbox.Outbox, why string, e outbox.Edit) error {
	t.Helper()
	operator, err := o.As("ann", why)
	if err != nil {
		t.Fatal(err)
	}
	return operator.RequeueEdited(t.Context(), e)
}

const setParked = `UPDATE outbox_parked SET `

func TestEditAccepts(t *testing.T) {
	const once = `{"a":"b","outboxedited":"1"}` // more than Limits.Headers
	for _, c := range []struct{ statement, payload, headers string }{
		{"", strings.Repeat("1", 20), once},
		{setParked + `content_type = 'text/plain'`, "EUR", once},
		{setParked + `payload = x'ff'`, "\xfe", once},
		{setParked + `payload = NULL`, "1", once},
		{setParked + `headers = 'null'`, "1", `{"outboxedited":"1"}`},
		{setParked + `headers = '{"outboxedited":"9"}'`, "1", `{"outboxedited":"10"}`},
	} {
		o, id := withBadPayload(t, c.statement)
		err := requeueEdited(t, o, "typo", outbox.Edit{ID: id, Payload: []byte(c.payload)})
		got, _, _ := o.Content(t.Context(), id, true)
		if err != nil || string(got.Payload) != c.payload || got.Headers != c.headers {
			t.Errorf("%q: got %q with %s and the error %v", c, got.Payload, got.Headers, err)
		}
	}
}

func TestEditRefuses(t *testing.T) {
	shown := sha256.Sum256([]byte(`"EURO"`))
	for _, c := range []struct {
		statement, payload string
		kind               error
		says               string
	}{
		{"", "", outbox.ErrInvalid, "is empty"},
		{"", `"EURO"`, outbox.ErrInvalid, "the same"},
		{"", strings.Repeat("1", 21), outbox.ErrInvalid, "the limit is 20"},
		{"", "{\n\"ä\":1,}", outbox.ErrInvalid, "line 2, column 7"},
		{"", "\"\xe4\"", outbox.ErrInvalid, "UTF-8"},
		{setParked + `content_type = 'application/a+json; v=1'`, " ", outbox.ErrInvalid, "must be JSON"},
		{setParked + `payload = x'32'`, "1", outbox.ErrInvalid, "since it was shown"},
		{setParked + `headers = 'erased'`, "1", outbox.ErrInvalid, "erased"},
		{setParked + `headers = '{"a":1}'`, "1", outbox.ErrInvalid, "headers"},
		{setParked + `type = 'outbox.undecodable'`, "1", outbox.ErrInvalid, "decoded"},
		{setParked + `type = 'outbox.lost', headers = '{"outbox-reason":"x"}'`, "1", outbox.ErrInvalid, "loss"},
		{`INSERT INTO outbox_parked (lane, seq, id, topic, type, state) SELECT lane, 2, id, topic, type, state FROM outbox_parked`, "1", outbox.ErrInvalid, "several"},
		{setParked + `state = 'retry', available_at = 1`, "1", outbox.ErrNotDead, "not dead"},
		{`DELETE FROM outbox_parked`, "1", outbox.ErrNotDead, "does not exist"},
	} {
		o, id := withBadPayload(t, c.statement)
		edit := outbox.Edit{ID: id, Payload: []byte(c.payload), OldSHA256: shown[:]}
		for _, err := range []error{o.CheckEdit(t.Context(), edit), requeueEdited(t, o, "typo", edit)} {
			if !errors.Is(err, c.kind) || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%+v: got %v", c, err)
			}
		}
	}
}

func TestEditNeedsAReasonAndAnEditor(t *testing.T) {
	o, id := withBadPayload(t, "")
	edit := outbox.Edit{ID: id, Payload: []byte("1")}
	if err := requeueEdited(t, o, " ", edit); !errors.Is(err, outbox.ErrInvalid) {
		t.Errorf("without a reason: got %v", err)
	}
	basic, err := outbox.New(o.DB(), plain{o.Dialect()}, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if err := requeueEdited(t, basic, "typo", edit); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("on another engine: got %v", err)
	}
}

func TestFailedEditKeepsThePayload(t *testing.T) {
	for trigger, says := range map[string]string{
		`UPDATE OF payload ON outbox_parked BEGIN SELECT RAISE(IGNORE)`:                   "did not store",
		`UPDATE OF state ON outbox_parked BEGIN SELECT RAISE(IGNORE)`:                     "cannot be requeued",
		`INSERT ON outbox_audit BEGIN SELECT RAISE(ABORT, 'full')`:                        "audit cannot be written",
		`INSERT ON outbox_audit BEGIN ` + setParked + `state = 'retry', available_at = 1`: "not dead",
	} {
		o, id := withBadPayload(t, `CREATE TRIGGER fault BEFORE `+trigger+`; END`)
		err := requeueEdited(t, o, "typo", outbox.Edit{ID: id, Payload: []byte("1")})
		got, _, _ := o.Content(t.Context(), id, true)
		if err == nil || !strings.Contains(err.Error(), says) || string(got.Payload) != `"EURO"` {
			t.Errorf("%s: got the payload %q and the error %v", trigger, got.Payload, err)
		}
	}
}
