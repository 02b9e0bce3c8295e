package rabbitmq

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// lingerFor is how long a retired connection stays open for the calls that still use it.
const lingerFor = 10 * time.Second

// credential returns a digest of the credential that a new connection would use.
func (p *Publisher) credential() [sha256.Size]byte {
	var responses []byte
	for _, auth := range p.options.SASL {
		responses = append(responses, auth.Response()...)
	}
	return sha256.Sum256(responses)
}

// tlsOf returns the TLS settings in a server's URL. It reads the certificate
// and key files itself, because the client would read them without a size limit.
func tlsOf(uri *amqp.URI) (_ *tls.Config, err error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: uri.ServerName}
	if uri.CACertFile != "" {
		config.RootCAs, err = secret.ReadRoots(uri.CACertFile)
		if err != nil {
			return nil, fmt.Errorf("cacertfile: %w", err)
		}
	}
	if uri.CertFile != "" && uri.KeyFile != "" {
		pair, err := secret.ReadKeyPair(uri.CertFile, uri.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("certfile and keyfile: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// retire stops using conn if the credential has changed since conn logged in, and reports whether it did
// so. Older servers keep a connection open after its token has expired, and refuse everything on it.
func (p *Publisher) retire(conn *connection) bool {
	if p.credential() == conn.credential {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn == conn {
		p.conn = nil
		go func() {
			select {
			case <-time.After(lingerFor):
			case <-p.closed:
			}
			conn.close()
		}()
	}
	return true
}
