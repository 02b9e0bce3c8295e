package prove

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/nats"
)

// demoBroker returns the broker for a URL. No error shows the URL.
func demoBroker(p *cli.Process, publish string) (*demoNATS, error) {
	if broker.System(publish) != "nats" {
		return nil, errors.New("publish: the demo must read messages back, and only knows how for nats:// and tls://")
	}
	client, err := broker.ParseNATS(p, publish)
	return &demoNATS{url: publish, client: client}, err
}

// demoAccess returns the environment that a relay needs to log in to the broker.
func demoAccess(p *cli.Process) (environ []string) {
	for _, name := range []string{"OUTBOX_NATS_USER", "OUTBOX_NATS_PASSWORD", "OUTBOX_NATS_TOKEN"} {
		if value := p.Getenv(name); value != "" {
			environ = append(environ, name+"="+value)
		}
	}
	return environ
}

// withOptions adds options to a broker's URL.
func withOptions(publish string, options url.Values) string {
	separator := "?"
	if strings.Contains(publish, "?") {
		separator = "&"
	}
	return publish + separator + options.Encode()
}

// demoNATS is a stream that only the demo uses.
type demoNATS struct {
	url    string
	client broker.NATSClient

	conn   *natsgo.Conn
	js     jetstream.JetStream
	stream jetstream.Stream
	read   uint64 // sequence number of the last message read
}

func (d *demoNATS) Make(ctx context.Context, name string) (string, error) {
	var err error
	// The demo retries its reads, so it survives an outage.
	d.conn, err = natsgo.Connect(d.client.Servers, slices.Concat([]natsgo.Option{natsgo.Name("outbox demo"), natsgo.MaxReconnects(-1)}, d.client.Options)...)
	if err != nil {
		return "", fmt.Errorf("connect to the NATS server: %w", secret.RedactURL(err))
	}
	if domain := d.client.Domain; domain != "" {
		d.js, err = jetstream.NewWithDomain(d.conn, domain)
	} else {
		d.js, err = jetstream.New(d.conn)
	}
	if err != nil {
		return "", err
	}
	d.stream, err = d.js.CreateStream(ctx, jetstream.StreamConfig{
		Name: name, Subjects: []string{name + ".>"}, Storage: jetstream.FileStorage, Description: "a run of outbox demo: delete it if that is over",
		MaxAge: 7 * 24 * time.Hour,
	})
	if err != nil {
		return "", fmt.Errorf("create the NATS stream %s: %w", name, err)
	}
	return withOptions(d.url, url.Values{"prefix": {name + "."}, "stream": {name}}), nil
}

func (d *demoNATS) Read(ctx context.Context) (lines []byte, err error) {
	info, err := d.stream.Info(ctx)
	if err != nil {
		return nil, err
	}
	for d.read < info.State.LastSeq {
		raw, err := d.stream.GetMsg(ctx, d.read+1)
		if err != nil {
			return nil, err
		}
		m, err := nats.Decode(raw.Header, raw.Data)
		if err != nil {
			return nil, err
		}
		d.read++
		lines = append(cloudevents.Append(lines, cloudevents.DefaultSource, &m), '\n') // as the file publisher writes it
	}
	return lines, nil
}

func (d *demoNATS) Remove(ctx context.Context) error {
	if d.stream == nil {
		return nil
	}
	name := d.stream.CachedInfo().Config.Name
	if err := d.js.DeleteStream(ctx, name); err != nil {
		return fmt.Errorf("the NATS stream %s of the demo is left behind: %w", name, err)
	}
	return nil
}

func (d *demoNATS) close() {
	if d.conn != nil {
		d.conn.Close()
	}
}
