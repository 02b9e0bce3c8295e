package mysql

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"

	"github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// trust turns TLS on, and trusts only the authorities in the file that the option ca names.
func trust(config *mysql.Config, options url.Values) error {
	if !options.Has("ca") {
		return fmt.Errorf("dsn option %s needs the option ca: name a file with the server's own authority", hostOption)
	}
	if config.TLSConfig != "" && config.TLSConfig != "true" {
		return errors.New("dsn option ca needs tls=true: correct the option tls or leave it out")
	}
	if config.AllowFallbackToPlaintext {
		return errors.New("dsn option allowFallbackToPlaintext lets any server bypass the option ca: remove one")
	}
	verifiesHost, err := isOn(options, hostOption)
	if err != nil {
		return err
	}
	roots, err := secret.ReadRoots(options.Get("ca"))
	if err != nil {
		return fmt.Errorf("dsn option ca: %w: name a readable file of certificates", err)
	}
	config.TLS = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12} // the driver adds the server's name
	if !verifiesHost {
		// Package tls cannot skip the name alone, so replace its whole check.
		config.TLS.InsecureSkipVerify = true //nolint:gosec // VerifyConnection checks the chain
		config.TLS.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(s.PeerCertificates, roots) }
	}
	return nil
}

// verifyChain checks that a server's certificates lead to one of roots. Package tls has refused an empty chain.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	intermediates := x509.NewCertPool()
	for _, certificate := range chain[1:] {
		intermediates.AddCert(certificate)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates})
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}
