package rabbitmq

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// serverList holds the URLs of a cluster's servers.
type serverList struct {
	urls  []string
	first atomic.Int64 // the index of the server that answered last
}

// parseServers checks a comma-separated list of URLs.
func parseServers(servers string) (*serverList, error) {
	list := new(serverList)
	for s := range strings.SplitSeq(servers, ",") {
		s = secret.Trim(s)
		// ParseURI's error may hold a password, so it is not passed on.
		if _, err := amqp.ParseURI(s); s == "" || err != nil || secret.TornAfterHost(s) {
			return nil, errors.New("a server's address cannot be used: write it as amqp://user:password@host:port/vhost, each part percent-encoded, with commas between several")
		}
		list.urls = append(list.urls, s)
	}
	return list, nil
}

// dial tries the servers in turn. The name shows in the server's list of connections.
// A connection that receives messages needs a valve, and becomes a [headerMover]. Others pass nil.
func (l *serverList) dial(options amqp.Config, name string, v *valve) (*connection, error) {
	failed, first := errors.New("not connected"), int(l.first.Load())
	for i := range l.urls {
		i = (first + i) % len(l.urls)
		conn, err := dialOne(l.urls[i], options, name, v)
		if err == nil {
			l.first.Store(int64(i))
			return conn, nil
		}
		failed = fmt.Errorf("%w: %w", failed, err)
	}
	return nil, failed
}

func dialOne(server string, o amqp.Config, name string, v *valve) (*connection, error) {
	raw, stream, err := openStream(server, o)
	if err != nil {
		return nil, err
	}
	if v != nil {
		stream = moveHeaders(stream, v)
	}
	o.Dial = func(string, string) (net.Conn, error) { return stream, nil }
	if o.Heartbeat == 0 {
		o.Heartbeat = heartbeat
	}
	o.Recovery = nil
	// The client modifies the properties.
	properties := amqp.NewConnectionProperties()
	properties.SetClientConnectionName(name)
	maps.Copy(properties, o.Properties)
	o.Properties = properties
	c := &connection{raw: raw, gone: make(chan struct{})}
	_, rest, _ := strings.Cut(server, ":")
	c.amqp, err = amqp.DialConfig("amqp:"+rest, o) // with amqps, the client would add TLS again
	if err != nil {
		_ = raw.Close()
		if errors.Is(err, amqp.ErrCredentials) {
			err = fmt.Errorf("%w: correct them, or renew the token", err)
		} else if isCode(err, amqp.FrameError) {
			err = fmt.Errorf("%w: if the broker speaks only AMQP 1.0, as Artemis does, use amqp1://", err)
		}
		return nil, err
	}
	go c.watch(c.amqp.NotifyBlocked(make(chan amqp.Blocking, 16)), c.amqp.NotifyClose(make(chan *amqp.Error, 1)))
	return c, nil
}

// openStream opens a socket to a server. The stream adds TLS to it if the URL asks for that.
func openStream(server string, o amqp.Config) (raw, stream net.Conn, err error) {
	uri, err := amqp.ParseURI(server)
	if err != nil {
		return nil, nil, secret.RedactURL(err)
	}
	secure, config := uri.Scheme == "amqps", o.TLSClientConfig.Clone()
	if secure && config == nil {
		config, err = tlsOf(&uri)
		if err != nil {
			return nil, nil, err
		}
	}
	if o.Dial == nil {
		o.Dial = (&net.Dialer{Timeout: dialTimeout}).Dial
	}
	raw, err = o.Dial("tcp", net.JoinHostPort(uri.Host, strconv.Itoa(uri.Port)))
	if err != nil {
		return nil, nil, err
	}
	stream, err = raw, raw.SetDeadline(time.Now().Add(greetTimeout)) // the client clears the deadline
	if secure && err == nil {
		config.ServerName = cmp.Or(config.ServerName, uri.Host)
		client := tls.Client(raw, config)
		stream, err = client, client.Handshake() //nolint:noctx // the deadline limits it
	}
	if err != nil {
		_ = raw.Close()
		return nil, nil, err
	}
	return raw, stream, nil
}
