package broker

import (
	"cmp"
	"fmt"
	"strings"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var natsKind = kind{
	system: "nats", schemes: []string{"nats", "tls"}, publisher: openNATS, source: natsSource, destination: prefixOr(""),
	publisherForm: form{"nats://host:4222", `one CloudEvent per message to NATS JetStream, also tls://;
accepted when the stream has acknowledged it`},
	sourceForm: form{"nats://host:4222?stream=ORDERS", "a JetStream stream, also tls://; options: subjects, durable"},
}

var natsNames = optionNames{
	connection: "ca cert creds domain inbox_prefix key nkey password_file token_file",
	publisher:  "missing_grace plain_headers prefix stream volatile window",
	source:     "durable stream subjects",
}

// openNATS returns a JetStream publisher. docs/deliver/brokers/nats.md lists the options.
func openNATS(b *brokerURL, source string) (relay.Publisher, error) {
	b.parse(b.known(natsNames)...)
	prefix := b.options["prefix"]
	cfg := nats.Config{
		Source: source, Stream: b.options["stream"], Domain: b.options["domain"], PlainHeaders: b.list("plain_headers"),
		Subject:      func(topic string) string { return prefix + topic },
		ProbeSubject: prefix[:strings.LastIndex(prefix, ".")+1] + ">",
		Window:       b.number("window"), MissingGrace: b.duration("missing_grace"), Volatile: b.boolean("volatile", false),
	}
	options := natsOptions(b)
	if b.err != nil {
		return nil, b.err
	}
	return nats.Connect(b.urls(), cfg, options...)
}

func natsSource(b *brokerURL, s *Source) (receive.Source, error) {
	b.parse(b.known(natsNames)...)
	cfg := nats.SourceConfig{Stream: b.options["stream"], Subjects: b.list("subjects"), Durable: b.options["durable"], Domain: b.options["domain"], Logger: s.log}
	if cfg.Stream == "" && len(cfg.Subjects) == 0 {
		b.failf("options stream and subjects are missing: add one, as in ?stream=ORDERS")
	}
	s.servers = b.servers + "/" + cfg.Domain
	s.group = cfg.Durable
	s.reads = b.list("stream")
	options := natsOptions(b)
	if b.err != nil {
		return nil, b.err
	}
	return nats.NewSource(b.urls(), cfg, options...)
}

// A NATSClient holds the settings for a connection to NATS.
type NATSClient struct {
	Servers, Domain string
	Options         []natsgo.Option
}

// ParseNATS parses a NATS URL that has only connection options.
func ParseNATS(p *cli.Process, url string) (NATSClient, error) {
	b := newURL(p, url)
	b.parse(strings.Fields(natsNames.connection)...)
	options := natsOptions(b)
	return NATSClient{b.urls(), b.options["domain"], options}, b.err
}

// natsOptions returns a connection's options for login, inbox and TLS.
func natsOptions(b *brokerURL) []natsgo.Option {
	options := []natsgo.Option{natsLogin(b)}
	if prefix := b.options["inbox_prefix"]; prefix != "" {
		if strings.ContainsAny(prefix, "*> \t\r\n") || strings.Contains("."+prefix+".", "..") {
			b.failf("option inbox_prefix: give a subject without wildcards, such as _INBOX_relay")
		}
		options = append(options, natsgo.CustomInboxPrefix(prefix))
	}
	roots, pair := b.tlsFiles()
	if roots.read != nil || pair.read != nil {
		options = append(options, natsgo.ClientTLSConfig(pair.read, roots.read))
	}
	return options
}

// natsLogin returns the options for logging in. Files are read at every connection. If one cannot be
// read, the server refuses the login and the client tries again.
func natsLogin(b *brokerURL) natsgo.Option {
	access := b.access("OUTBOX_NATS")
	switch {
	case b.has("creds"):
		return natsSigner(b, "creds")
	case b.has("nkey"):
		return natsSigner(b, "nkey")
	case access.user != "":
		return natsgo.UserInfoHandler(func() (string, string) {
			password, _ := access.read()
			return access.user, password
		})
	case b.has("password_file"):
		b.failf("option password_file needs a user: give it in OUTBOX_NATS_USER or in the url")
	}
	token := b.secret("token_file", "OUTBOX_NATS_TOKEN")
	return natsgo.TokenHandler(func() string {
		current, _ := token.read()
		return current
	})
}

// natsSigner logs in with the seed from the file that the option creds or nkey names.
func natsSigner(b *brokerURL, option string) natsgo.Option {
	file := b.secret(option, "")
	key := func() (nkeys.KeyPair, error) {
		text, err := file.read()
		if err != nil {
			return nil, err
		}
		pair, err := nkeys.ParseDecoratedUserNKey([]byte(text + "\n"))
		if err != nil {
			return nil, fmt.Errorf("%s: option %s: %w: give a file with a user's seed, which begins with SU", b.scheme, option, err)
		}
		return pair, nil
	}
	sign := func(nonce []byte) ([]byte, error) {
		pair, err := key()
		if err != nil {
			return nil, err
		}
		return pair.Sign(nonce)
	}
	if option == "creds" {
		return natsgo.UserJWT(func() (string, error) {
			text, err := file.read()
			if err != nil {
				return "", err
			}
			return nkeys.ParseDecoratedJWT([]byte(text + "\n"))
		}, sign)
	}
	var public string
	pair, err := key()
	if err == nil {
		public, err = pair.PublicKey()
	}
	b.err = cmp.Or(b.err, err)
	return natsgo.Nkey(public, sign)
}
