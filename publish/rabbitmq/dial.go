package rabbitmq

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/redact"
	"github.com/outbox-suite/outbox/internal/secret"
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
		if _, err := amqp.ParseURI(s); s == "" || err != nil || redact.TornAfterHost(s) {
			return nil, errors.New("a server's address cannot be used: write it as amqp://user:password@host:port/vhost, each part percent-encoded, with commas between several")
		}
		list.urls = append(list.urls, s)
	}
	return list, nil
}

// dial tries the servers in turn. The name shows in the server's list of connections.
func (l *serverList) dial(options amqp.Config, name string) (*connection, error) {
	failed, first := errors.New("not connected"), int(l.first.Load())
	for i := range l.urls {
		i = (first + i) % len(l.urls)
		conn, err := dialOne(l.urls[i], options, name)
		if err == nil {
			l.first.Store(int64(i))
			return conn, nil
		}
		failed = fmt.Errorf("%w: %w", failed, err)
	}
	return nil, failed
}

type dialFunc = func(network, addr string) (net.Conn, error)

// dialer returns the function that opens sockets.
func dialer(o amqp.Config) dialFunc {
	if o.Dial != nil {
		return o.Dial
	}
	return (&net.Dialer{Timeout: dialTimeout}).Dial
}

func dialOne(server string, o amqp.Config, name string) (*connection, error) {
	c := &connection{gone: make(chan struct{})}
	dial := dialer(o)
	o.Dial = func(network, addr string) (net.Conn, error) {
		conn, err := dial(network, addr)
		if err != nil {
			return nil, err
		}
		c.raw = conn
		return conn, conn.SetDeadline(time.Now().Add(greetTimeout)) // the client clears the deadline
	}
	if o.Heartbeat == 0 {
		o.Heartbeat = heartbeat
	}
	o.Recovery = nil
	// The client modifies the properties and the TLS configuration.
	properties := amqp.NewConnectionProperties()
	properties.SetClientConnectionName(name)
	maps.Copy(properties, o.Properties)
	o.Properties = properties
	var err error
	if o.TLSClientConfig != nil {
		o.TLSClientConfig = o.TLSClientConfig.Clone()
	} else if o.TLSClientConfig, err = tlsOf(server); err != nil {
		return nil, err
	}
	if c.amqp, err = amqp.DialConfig(server, o); err != nil {
		if c.raw != nil {
			_ = c.raw.Close()
		}
		if errors.Is(err, amqp.ErrCredentials) {
			err = fmt.Errorf("%w: correct them, or renew the token", err)
		}
		return nil, err
	}
	go c.watch(c.amqp.NotifyBlocked(make(chan amqp.Blocking, 16)), c.amqp.NotifyClose(make(chan *amqp.Error, 1)))
	return c, nil
}
