package broker

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestSourcesAreRefused(t *testing.T) {
	p := &cli.Process{Getenv: cmdtest.With(t, nil).Getenv}
	for url, want := range map[string]string{
		"":                                 "no source",
		"stdout:":                          "source is unknown",
		"hunter2":                          "source is unknown",
		"rabbitmq://u:hunter2@h":           "source is unknown",
		"postgres://u:hunter2@h/db":        "option topics is missing",
		"nats://h":                         "?stream=ORDERS",
		"nats://h?stream={schema}":         "does not work in a source",
		"nats://h?stream=S&prefix=hunter2": `option "prefix" is only for publishers`,
		"tls://h?stream=S&ca=/no/ca":       "/no/ca",
		"kafka://u:hunter2@h":              "?topics=orders",
		"kafka://h?topic=a":                `option "topic" is only for publishers: use base64_keys, ca, cert, group`,
		"kafka://u:1?hunter2=1@h":          "percent-encode them",
		"amqp://h?routing_keys=a":          "name the exchange",
		"amqp://h?single_instance=maybe":   "option single_instance: give true or false",
		"amqp://h?routing_key=a":           "only for publishers",
		"redis://h":                        "?streams=orders",
		"redis://h,g?streams=a":            "name one",
		"http://h/in":                      "with a port",
		"http://u:hunter2@h:1/in":          "without a user",
		"http://h:1/in":                    "set OUTBOX_WEBHOOK_SECRETS",
		"http://h:1/in#allow=127.0.0.1":    "only for publishers",
		"https://h:1/in":                   "cert and key go together",
		"http://h:1#secrets_file=" + cmdtest.PasswordFile(t): "secret 1 cannot be used",
	} {
		if _, err := OpenSource(p, url, nil); !cli.IsUsage(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q and no password", url, err, want)
		}
	}
	for _, url := range []string{"nats://h?durable=a", "kafka://h?topics=a", "amqp://h?queue=a", "redis://h?group=a"} {
		refusesURL(t, nil, url, "is only for sources")
	}
}

func TestDatabasesAreRefused(t *testing.T) {
	for url, want := range map[string]string{
		"postgres://u:hunter2@h/db#prefx=a":       "as in #prefix=billing",
		"postgres://h/db?password=x#hunter2":      "percent-encode any other #",
		"postgres://u:x#hunter2@h/db":             "dsn cannot be parsed",
		"postgres://u:hunter2@h/db?prefix=a":      "write it after a #",
		"mysql://u:hunter2@h/db#max_backlog=many": "mysql: option max_backlog: give a number",
		"u:x#hunter2@tcp(h)/db#max_payload=1":     "at least 1024",
		"sqlite:a.db#schema=a":                    "schema",
		"sqlite::memory:":                         "name a file",
	} {
		refusesURL(t, nil, url, want)
	}
}
