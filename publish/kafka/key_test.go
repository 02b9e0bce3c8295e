package kafka

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

func TestBase64Keys(t *testing.T) {
	cfg, err := Config{Base64Keys: []string{"orders", "shop.refunds"}}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	p := &Publisher{cfg: cfg}
	s := &Source{cfg: SourceConfig{Base64Keys: []string{"shop.orders", "shop.refunds"}}}
	for _, c := range []struct {
		m    outbox.Message
		want []byte
	}{
		{outbox.Message{Topic: "orders", Key: "AP8="}, []byte{0, 255}},
		{outbox.Message{Topic: "refunds", Key: "JTAw"}, []byte("%00")},
		{outbox.Message{Topic: "orders", EmptyKey: true}, []byte{}},
		{outbox.Message{Topic: "orders"}, nil},
		{outbox.Message{Topic: "others", Key: "AP8="}, []byte("AP8=")},
	} {
		r, _, err := p.encode(&relay.Message{Message: c.m, Prefix: "shop."})
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(r.Key, c.want) {
			t.Errorf("%s: key %q is sent as %#v, want %#v", c.m.Topic, c.m.Key, r.Key, c.want)
		}
		if got := s.delivery(r, topicID{}).Key; got != c.m.Key {
			t.Errorf("%s: key %q is received as %q", c.m.Topic, c.m.Key, got)
		}
	}
	for _, key := range []string{"order-42", "AP8", "AP9=", "AP\n8="} {
		_, _, err := p.encode(&relay.Message{Message: outbox.Message{Topic: "orders", Key: key}})
		if !relay.IsPermanent(err) || !errors.Is(err, errNotBase64) {
			t.Errorf("key %q: got %v, want a refusal", key, err)
		}
	}
}

func TestBase64KeysOfAnUnreadTopic(t *testing.T) {
	_, err := NewSource("127.0.0.1:1", SourceConfig{Topics: []string{"shop.orders"}, Base64Keys: []string{"orders"}})
	if err == nil || !strings.Contains(err.Error(), "does not read") {
		t.Errorf("got %v, want an error about the topic", err)
	}
}
