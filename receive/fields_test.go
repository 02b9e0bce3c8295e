package receive_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/receive"
)

func TestBodyIsNeverChanged(t *testing.T) {
	level.Large(t)
	text := func(data string) receive.Delivery {
		return receive.Delivery{Body: []byte(`{"specversion":"1.0","id":"1","source":"/s","type":"t","datacontenttype":"text/plain","data":"` + data + `"}`)}
	}
	ours := func(body []byte, more ...string) receive.Delivery {
		fields := foreign(append(more, "lane", "0", "topic", "t", "sequence", "1", "body", "b")...)
		return receive.Delivery{BodyField: "data", Body: body, Attributes: fields, Headers: fields}
	}
	for name, c := range map[string]struct {
		in                    receive.Delivery
		payload, data, reason string // data is a header
	}{
		"Field":         {in: receive.Delivery{BodyField: "*", Headers: pairs("body", "\xff")}, payload: "\xff"},
		"FieldAndData":  {in: receive.Delivery{BodyField: "data", Body: []byte("d"), Headers: pairs("body", "b")}, payload: "b", data: "d"},
		"OnlyData":      {in: receive.Delivery{BodyField: "data", Body: []byte("d")}, payload: "d"},
		"EventsField":   {in: receive.Delivery{BodyField: "data", Attributes: foreign("body", "b"), Headers: foreign("body", "b")}, payload: "b"},
		"OurField":      {in: ours(nil), payload: "b"},
		"OurData":       {in: ours([]byte("d")), payload: "d"},
		"OurEmptyData":  {in: ours([]byte{})},
		"OurNoData":     {in: ours(nil, "nodata", "true")},
		"NoField":       {in: receive.Delivery{BodyField: "*", Body: []byte("{}")}, reason: `lacks the field "body"`},
		"OtherBroker":   {in: receive.Delivery{Body: []byte("d"), Headers: pairs("body", "b")}, payload: "d"},
		"BadByte":       {in: text("\xff"), reason: "data_base64"},
		"LoneSurrogate": {in: text(`\udc96`), reason: "data_base64"},
		"Unicode":       {in: text("\ufffd" + `\uFFFD\\ufffd\ud83d\ude00`), payload: "\ufffd\ufffd\\ufffd😀"},
		"NoData":        {in: receive.Delivery{Attributes: foreign("nodata", "true"), Body: []byte("d")}, payload: "d"},
	} {
		t.Run(name, func(t *testing.T) {
			f := start(t, receive.Config{BodyField: "body"})
			c.in.ID = "1"
			f.store(c.in)
			got := f.drain()
			if c.reason != "" {
				if dead := f.dead(); len(dead) != 1 || !strings.Contains(dead[0].Reason, c.reason) {
					t.Errorf("got %+v and the dead %+v, want the reason %q", got, dead, c.reason)
				}
			} else if len(got) != 1 || string(got[0].Payload) != c.payload || got[0].Headers["data"] != c.data {
				t.Errorf("got %+v, want the payload %q and the header %q", got, c.payload, c.data)
			}
		})
	}
}

func TestRequeueRestoresALargeField(t *testing.T) {
	level.Large(t)
	body := strings.Repeat("\xff%41", 750<<8)
	f := start(t, receive.Config{Plain: true})
	f.store(receive.Delivery{ID: "1", BodyField: "*", Headers: pairs("body", body)})
	f.wantSteps(0)
	f = f.requeue(receive.Config{Plain: true})
	f.wantSteps(0)
	if got := f.requeue(receive.Config{BodyField: "body"}).drain(); len(got) != 1 || string(got[0].Payload) != body {
		t.Errorf("got %d messages, want one with the field's bytes", len(got))
	}
}
