package rabbitmq_test

import (
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/publish/rabbitmq"
)

func TestConfigIsChecked(t *testing.T) {
	for _, bad := range []rabbitmq.Config{{Source: "a b"}, {MaxBytes: -1}, {Channels: -1}} {
		if _, err := rabbitmq.Connect("amqp://h", bad, amqp.Config{}); err == nil {
			t.Errorf("%+v was accepted, want an error", bad)
		}
	}
	for _, bad := range []string{"", "amqp://h,", "http://h", "amqp://app:hunter2@h:port", "amqp://app:hunter2%zz@h", "amqp://app:hunter/2@h", "amqp://app:x@127.0.0.1:1/hunter2@h"} {
		if _, err := rabbitmq.Connect(bad, rabbitmq.Config{}, amqp.Config{}); err == nil || strings.Contains(err.Error(), "hunter") {
			t.Errorf("%q: %v, want an error without the password", bad, err)
		}
	}
}

func TestFilesOfURLAreLimited(t *testing.T) {
	large := filepath.Join(t.TempDir(), "large")
	if err := os.WriteFile(large, make([]byte, 1<<20+1), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, query := range []url.Values{{"cacertfile": {large}}, {"certfile": {large}, "keyfile": {large}}} {
		p, err := rabbitmq.Connect("amqps://127.0.0.1:1/?"+query.Encode(), rabbitmq.Config{}, amqp.Config{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.Probe(t.Context()); err == nil || !strings.Contains(err.Error(), "larger than") {
			t.Errorf("%v: Probe = %v, want an error that the file is too large", query, err)
		}
		_ = p.Close()
	}
}

func TestSourceConfigIsChecked(t *testing.T) {
	tooLong := strings.Repeat("x", 256)
	for _, bad := range []rabbitmq.SourceConfig{
		{RoutingKeys: []string{"orders"}}, {Queue: tooLong}, {Queue: "amq.billing"}, {Exchange: "events", RoutingKeys: []string{tooLong}},
	} {
		if _, err := rabbitmq.NewSource("amqp://h", bad, amqp.Config{}); err == nil {
			t.Errorf("%+v was accepted, want an error", bad)
		}
	}
	if _, err := rabbitmq.NewSource("amqp://app:hunter2@h:port", rabbitmq.SourceConfig{}, amqp.Config{}); err == nil || strings.Contains(err.Error(), "hunter") {
		t.Errorf("NewSource = %v, want an error without the password", err)
	}
}

func TestOtherProtocolGetsHint(t *testing.T) {
	dial := func(string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() { // answer the greeting with that of AMQP 1.0, and hang up
			defer server.Close()
			_, _ = io.CopyN(io.Discard, server, 8)
			_, _ = io.WriteString(server, "AMQP\x03\x01\x00\x00")
		}()
		return client, nil
	}
	p, err := rabbitmq.Connect("amqp://h", rabbitmq.Config{}, amqp.Config{Dial: dial})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if _, err := p.Probe(t.Context()); err == nil || !strings.Contains(err.Error(), "use amqp1://") {
		t.Errorf("Probe = %v, want a hint at amqp1://", err)
	}
}
