package broker

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// A renewable is a secret that may change while the relay runs.
type renewable[T any] struct {
	first T
	read  func() (T, error)
}

// renew calls read now. If all the files are regular files, the result also calls read at each use.
// If b already has an error, renew reads nothing.
func renew[T any](b *brokerURL, what string, read func() (T, error), files ...string) (r renewable[T]) {
	r.read = func() (T, error) { return r.first, nil }
	if b.err != nil {
		return r
	}
	fresh := func() (value T, err error) {
		value, err = read()
		if err != nil {
			err = fmt.Errorf("%s: %s: %w", b.scheme, what, err)
		}
		return value, err
	}
	r.first, b.err = fresh()
	if !slices.ContainsFunc(files, func(name string) bool { return !secret.Rereadable(name) }) {
		r.read = fresh
	}
	return r
}

// secret reads the file that an option names, or else the environment variable.
func (b *brokerURL) secret(option, variable string) renewable[string] {
	path := b.options[option]
	return renew(b, "option "+option, func() (string, error) {
		if path == "" {
			return secret.Trim(b.process.Getenv(variable)), nil
		}
		text, err := secret.ReadFile(path)
		if err == nil && text == "" {
			err = errors.New("the file is empty")
		}
		return text, err
	}, path)
}

// access is a user with a password. Each connection calls read.
type access struct {
	user string
	// hasPassword is also true if there is a password file, since an empty file may be filled later.
	hasPassword bool
	read        func() (string, error)
}

// access takes the user and password from the URL, or from variables that begin with prefix.
func (b *brokerURL) access(prefix string) access {
	user, password := secret.Trim(b.process.Getenv(prefix+"_USER")), secret.Trim(b.process.Getenv(prefix+"_PASSWORD"))
	if b.user != nil {
		user = b.user.Username()
		if given, ok := b.user.Password(); ok {
			password = given
		}
	}
	file := b.options["password_file"]
	return access{user, password != "" || file != "", renew(b, "option password_file", func() (string, error) {
		if file == "" {
			return password, nil
		}
		return secret.ReadFile(file)
	}, file).read}
}

// tls reads the options ca, cert and key, and returns nil without them. Each handshake reads
// cert and key again.
func (b *brokerURL) tls() *tls.Config {
	roots, pair := b.tlsFiles()
	if roots.read == nil && pair.read == nil {
		return nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots.first}
	if pair.read != nil {
		config.Certificates = []tls.Certificate{pair.first}
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			renewed, err := pair.read()
			return &renewed, err
		}
	}
	return config
}

// tlsUnless is like tls, but refuses the TLS options if the URL has the given plain-text scheme.
func (b *brokerURL) tlsUnless(plain string) *tls.Config {
	config := b.tls()
	if b.scheme == plain && config != nil {
		b.failf("options ca, cert and key are for TLS: write %ss://", plain)
	}
	return config
}

// tlsFiles reads the options ca, cert and key. Each result is zero if its options are absent.
func (b *brokerURL) tlsFiles() (roots renewable[*x509.CertPool], pair renewable[tls.Certificate]) {
	ca, cert, key := b.options["ca"], b.options["cert"], b.options["key"]
	if ca != "" {
		roots = renew(b, "option ca", func() (*x509.CertPool, error) { return secret.ReadRoots(ca) }, ca)
	}
	switch {
	case (cert == "") != (key == ""):
		b.failf("options cert and key go together: give both")
	case cert != "":
		pair = renew(b, "options cert and key", func() (tls.Certificate, error) { return secret.ReadKeyPair(cert, key) }, cert, key)
	}
	return roots, pair
}
