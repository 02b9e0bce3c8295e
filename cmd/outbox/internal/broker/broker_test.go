package broker

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/relay"
)

func TestClientCertificateIsRenewed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "client.pem")
	issue := func(serial int64) {
		key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
		template := &x509.Certificate{SerialNumber: big.NewInt(serial)}
		cert, _ := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		private, _ := x509.MarshalPKCS8PrivateKey(key)
		text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
		cmdtest.WriteFile(t, file, string(text))
	}
	issue(1)
	config := (&brokerURL{options: map[string]string{"cert": file, "key": file}}).tls()
	issue(2)
	if got, err := config.GetClientCertificate(nil); err != nil || got.Leaf.SerialNumber.Int64() != 2 {
		t.Errorf("a handshake does not get the new certificate (error %v)", err)
	}
}

func TestBrokerPasswordIsTrimmed(t *testing.T) {
	const saved = "\ufeff hunter2 \r\n"
	for _, options := range []map[string]string{nil, {"password_file": cmdtest.File(t, saved)}} {
		a := (&brokerURL{options: options, process: &cli.Process{Getenv: func(string) string { return saved }}}).access("OUTBOX_KAFKA")
		if got, err := a.read(); err != nil || got != "hunter2" {
			t.Errorf("%v: the password is %q (error %v), want hunter2", options, got, err)
		}
	}
}

// refusesURL expects a usage error that shows no secret. It starts no relay, so nothing is
// contacted even if the URL is accepted.
func refusesURL(t *testing.T, env map[string]string, url, want string) {
	t.Helper()
	_, err := Open(&cli.Process{Getenv: cmdtest.With(t, env).Getenv}, url, "/shop", new(relay.Config), nil)
	switch {
	case !cli.IsUsage(err) || !strings.Contains(err.Error(), want):
		t.Errorf("%s: got %v, want %q", url, err, want)
	case strings.Contains(err.Error(), "hunter2") && want != "is unknown":
		t.Errorf("%s: the error shows a value: %v", url, err)
	}
}

// A relay without a destination's name would confirm no pause by destination.
func TestPublishersWithoutAHostHaveADestination(t *testing.T) {
	for _, url := range []string{"discard:", "sqlite:" + t.TempDir() + "/in.db"} {
		var cfg relay.Config
		_, err := Open(&cli.Process{Getenv: func(string) string { return "" }}, url, "/shop", &cfg, nil)
		if err != nil || cfg.Destination == "" {
			t.Errorf("%s: got the destination %q and the error %v", url, cfg.Destination, err)
		}
	}
}

func TestKafkaPlainNeedsAChoiceOfTLS(t *testing.T) {
	ca, _ := cmdtest.Authority(t)
	p := &cli.Process{Getenv: func(string) string { return "" }}
	for options, refused := range map[string]bool{
		"sasl=plain": true, "sasl=plain&tls=true": false, "sasl=plain&tls=false": false, "sasl=plain&ca=" + ca: false,
		"sasl=scram-sha-256": false, "": false,
	} {
		url := "kafka://u:hunter2@127.0.0.1:1/?" + options
		publisher, publishErr := Open(p, url, "/shop", new(relay.Config), nil)
		if closer, ok := publisher.(io.Closer); ok && publishErr == nil {
			_ = closer.Close()
		}
		_, sourceErr := OpenSource(p, url+"&topics=orders", nil)
		for _, err := range []error{publishErr, sourceErr} {
			if (err != nil) != refused || refused && !strings.Contains(err.Error(), "add tls=true, or tls=false") {
				t.Errorf("%s: got %v, want a refusal with both remedies: %t", options, err, refused)
			}
		}
	}
}

func TestOptionsAreRefused(t *testing.T) {
	cmdtest.MadeUpAWS(t)
	ca, _ := cmdtest.Authority(t)
	password, empty := cmdtest.PasswordFile(t), cmdtest.File(t, "")
	for url, want := range map[string]string{
		"kafka:":                               "write it as kafka://",
		"kafka://h/path":                       "write it as kafka://",
		"kafka://u:hunter2%zz@h":               "percent-encode them",
		"kafka://u:hunter2@h:port":             "kafka publisher",
		"kafka://h,,g":                         "address is empty",
		"kafka://h/?hunter=2":                  `option "hunter" is unknown: use base64_keys, ca, cert`,
		"kafka://h/?clients=hunter2":           "option clients: give a number above 0",
		"kafka://h/?max_bytes=1":               "option max_bytes must be from",
		"kafka://h/?create=hunter2":            "option create: give true or false",
		"kafka://h/?topic=a&prefix=b":          "exclude each other",
		"kafka://h/?sasl=plain":                "needs a user",
		"kafka://u:hunter2@h/?sasl=hunter2":    "use scram-sha-512",
		"kafka://u@h/?password_file=/no/f":     "option password_file: open /no/f",
		"kafka://h/?password_file=" + password: "needs a user",
		"kafka://h/?cert=a":                    "cert and key go together",
		"kafka://h/?ca=/no/ca":                 "/no/ca",
		"kafka://h/?ca=/dev/null":              "no certificates",
		"kafka://h/?ca=" + ca + "&tls=false":   "leave tls out",

		"redis:":                            "write it as redis://",
		"redis://h,g":                       "name one",
		"redis://h/1?cluster=true":          "only database 0",
		"redis://h,?cluster=true":           "write it as redis://",
		"redis://h?cluster=true&sentinel=a": "exclude each other",
		"redis://h?sentinel_user=a":         "add sentinel=NAME",
		"redis://h?deduplicate=hunter2":     "give true or false",
		"redis://h/zero":                    "not a database number",
		"redis://u:hunter2%zz@h/0":          "percent-encode them",
		"redis://h/?maxlen=hunter2":         "option maxlen: give a number above 0",
		"redis://h/?replica_timeout=1":      "give a duration",
		"redis://h/?ca=/no/ca":              "/no/ca",
		"redis://h/?ca=" + ca:               "write rediss://",
		"rediss://h/0?key=a":                "cert and key go together",

		"kafka://h?compression=hunter2":                      "use none, gzip",
		"kafka://h?partitioner=hunter2":                      "use murmur2, crc32 or fnv1a",
		"kafka://h?missing_grace=hunter2":                    "give a duration",
		"kafka://h?sasl=hunter2":                             "oauthbearer or aws-msk-iam",
		"kafka://h?token_file=f":                             "need sasl=oauthbearer",
		"kafka://h?sasl=oauthbearer":                         "needs a token",
		"kafka://h?sasl=oauthbearer&token_file=/no/f":        "open /no/f",
		"kafka://h?sasl=oauthbearer&sasl_extensions=hunter2": "name=value",
		"kafka://h?sasl=aws-msk-iam&password_file=f":         "takes no user or password",

		"nats:":                               "write it as nats://",
		"nats://":                             "write it as nats://",
		"nats://h/path":                       "write it as nats://",
		"nats://u:hunter2%zz@h":               "percent-encode them",
		"nats://u:hunter2@h:port":             "address cannot be used",
		"nats://h/?hunter=2":                  `option "hunter" is unknown: use ca, cert`,
		"nats://h/?stream=":                   `option "stream" is empty`,
		"nats://h/?stream=hunter2&stream":     `option "stream" is given twice`,
		"nats://h/?%zz=hunter2":               "options cannot be read",
		"nats://h/?window=hunter2":            "give a number above 0",
		"nats://h/?creds=/no/file":            "option creds: open /no/file",
		"nats://u@h/?password_file=/no/f":     "option password_file: open /no/f",
		"nats://h/?password_file=" + password: "needs a user",
		"nats://h/?inbox_prefix=a.*":          "without wildcards",
		"nats://h/?nkey=" + password:          "begins with SU",
		"nats://h/?cert=a":                    "cert and key go together",
		"nats://h/?cert=/no/a&key=/no/b":      "/no/a",
		"tls://h/?ca=/no/ca":                  "/no/ca",

		"amqp:":                             "write it as amqp://",
		"amqp://u:hunter2%zz@h":             "percent-encode them",
		"amqp://u:p@h:hunter2":              "address cannot be used",
		"amqp://h/a/b":                      "percent-encode it",
		"amqp://h/%zz":                      "percent-encode it",
		"amqp://h/?hunter=2":                `option "hunter" is unknown: use allow_unrouted, ca, cert`,
		"amqp://h/?channels=hunter2":        "option channels: give a number above 0",
		"amqp://h/?max_bytes=0":             "option max_bytes: give a number above 0",
		"amqp://h/?create=hunter2":          "option create: give true or false",
		"amqp://h/?create=true&exchange=a":  "exclude each other",
		"amqp://h/?allow_unrouted=true":     "needs an exchange",
		"amqp://h/?routing_key=a&prefix=b":  "exclude each other",
		"amqp://u@h/?sasl=hunter2":          "use plain or external",
		"amqp://u@h/?password_file=/no/f":   "option password_file: open /no/f",
		"amqp://h/?password_file=/dev/null": "needs a user",
		"amqps://h/?cert=a":                 "cert and key go together",
		"amqps://h/?ca=/no/ca":              "/no/ca",
		"amqp://h/?ca=" + ca:                "write amqps://",

		"https://":                               "write it as https://",
		"pubsub://h/p?topic=projects/p/topics/t": "give only its name",
		"pubsub://h/p?prefix=projects/p/topics/": "give only its name",
		"sqs://h/123456789012?queue=arn:aws:sqs": "no ARN",
		"https://h/#hunter=2":                    `option "hunter" is unknown: use allow, authorization_file`,
		"https://h/#hunter2":                     "is unknown",
		"https://h/#mode=hunter2":                "use structured or binary",
		"https://u:1#hunter2@h/":                 "percent-encode",
		"https://u:x@hunter2/y@h/":               "percent-encode",
		"https://h/#gone_pause=hunter2":          "give a duration",
		"https://h/#mode=":                       `option "mode" is empty`,
		"https://h/#mode=binary&mode=hunter2":    `option "mode" is given twice`,
		"https://h/#%zz=hunter2":                 "options cannot be read",
		"https://h/#allow=hunter2":               "give addresses such as",
		"https://h/#allow=10.0.0.0/8,":           "give addresses such as",
		"https://h/#ca=/no/ca":                   "/no/ca",
		"https://h/#cert=a":                      "cert and key go together",
		"https://h/#ca=" + empty:                 "no certificates",
		"http://h/#ca=" + ca:                     "write https://",
		"https://h/#secrets_file=/no/f":          "option secrets_file: open /no/f",
		"https://h/#secrets_file=" + empty:       "the file is empty",
		"https://h/#authorization_file=/no/f":    "option authorization_file: open /no/f",
		"http://127.0.0.1/hunter2":               "127.0.0.1 is not on the public internet",
		"http://10.0.0.1/#allow=10.0.0.2":        "name the address in allow",
	} {
		refusesURL(t, nil, url, want)
	}
	refusesURL(t, map[string]string{"OUTBOX_WEBHOOK_SECRETS": "hunter2"}, "https://h/", "secret 1 cannot be used")
	refusesURL(t, map[string]string{"OUTBOX_WEBHOOK_AUTHORIZATION": "hunter2\nX: y"}, "https://h/", "line break")
}

func TestTornPassword(t *testing.T) {
	for _, scheme := range []string{"amqp", "kafka", "nats", "redis"} {
		for _, password := range []string{"x@127.0.0.1:1/hunter2", "x@127.0.0.1:1?hunter2", "x@127.0.0.1:1#hunter2", "1?hunter2=1"} {
			refusesURL(t, nil, scheme+"://app:"+password+"@127.0.0.1:1", "percent-encode them")
		}
		b := newURL(&cli.Process{}, scheme+"://me@shop:p@ss,word@host?prefix=a@b")
		b.parse("prefix")
		if password, _ := b.user.Password(); b.err != nil || password != "p@ss,word" || b.servers != "host" {
			t.Errorf("%s: got %+v, want the whole password and the server", scheme, b)
		}
	}
}

// TestRedisOpenedWhileInUse opens publishers while another client writes to the shared log. Run
// it with -race.
func TestRedisOpenedWhileInUse(t *testing.T) {
	p := &cli.Process{Getenv: func(string) string { return "" }}
	open := func() relay.Publisher {
		t.Helper()
		publisher, err := Open(p, "redis://127.0.0.1:1", "/", &relay.Config{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = publisher.(*redis.Publisher).Close() })
		return publisher
	}
	first := open()
	answered := make(chan []error, 1)
	go func() {
		answered <- first.Publish(t.Context(), []relay.Message{{Message: outbox.Message{Topic: "orders"}}})
	}()
	for {
		open()
		select {
		case errs := <-answered:
			if errs[0] == nil {
				t.Error("Publish succeeded without a server, want an error")
			}
			return
		case <-time.After(time.Millisecond):
		}
	}
}

func TestSystem(t *testing.T) {
	for url, want := range map[string]string{
		"stdout:": "stdout", "file:x": "file", "HTTPS://h": "webhook", "nats://h": "nats", "tls://h": "nats",
		"kafka://h": "kafka", "rediss://u:secret@h": "redis", "amqps://h": "rabbitmq",
	} {
		if got := System(url); got != want {
			t.Errorf("System(%s) = %q, want %q", url, got, want)
		}
	}
}

func TestTelemetryOf(t *testing.T) {
	for url, want := range map[string]string{
		"kafka://u:hunter2@a:9092/?prefix=shop.\n": "shop.orders a 9092",
		"kafka://a:1,b:2?topic=all":                "all  0",
		"nats://a?stream=S&prefix=shop.":           "shop.orders a 0",
		"rediss://[::1]:6379/0?stream=all":         "all ::1 6379",
		"amqp://a/?exchange=x&prefix=shop.":        "x:shop.orders a 0",
		"amqp://a/?routing_key=all":                "all a 0",
		"https://a/?prefix=hunter2":                "orders a 0",
		"file://a?prefix=b":                        "orders  0",
	} {
		c := Telemetry(url)
		if got := fmt.Sprintf("%s %s %d", c.Destination("orders"), c.ServerAddress, c.ServerPort); got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
}
