package secret

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// ReadKeyPair is [tls.LoadX509KeyPair] within the limits of [ReadBytes].
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadBytes(certFile, MaxSize)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadBytes(keyFile, MaxSize)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// ReadRoots returns the certificates of a PEM file, within the limits of [ReadBytes].
func ReadRoots(name string) (*x509.CertPool, error) {
	text, err := ReadBytes(name, MaxSize)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if ok := roots.AppendCertsFromPEM(text); !ok {
		return nil, fmt.Errorf("%s has no certificates in PEM", name)
	}
	return roots, nil
}
