package tds

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"math/big"
	"net"
)

// The prelogin's option for encryption, and two of its values.
const (
	optionEncryption = 1
	encryptOn        = 1
	encryptNever     = 2
)

// greet answers the prelogin, and encrypts the connection if the client asks for encryption.
func greet(ctx context.Context, conn net.Conn) (net.Conn, error) {
	r, err := readRequest(conn)
	if err != nil {
		return nil, err
	}
	answer := byte(encryptNever)
	for options := r.data; len(options) >= 5 && options[0] != 0xff; options = options[5:] {
		if options[0] == optionEncryption && r.data[binary.BigEndian.Uint16(options[1:])] == encryptOn {
			answer = encryptOn
		}
	}
	if err := (&reply{optionEncryption, 0, 6, 0, 1, 0xff, answer}).send(conn); err != nil || answer != encryptOn {
		return conn, err
	}
	cert, err := certificate()
	if err != nil {
		return nil, err
	}
	framing := &framed{Conn: conn}
	encrypted := tls.Server(framing, &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS12})
	err = encrypted.HandshakeContext(ctx)
	framing.done = true
	return encrypted, err
}

// framed carries a TLS handshake in prelogin packets. After the handshake, it passes bytes through unchanged.
type framed struct {
	net.Conn
	unread []byte
	done   bool
}

func (f *framed) Read(b []byte) (int, error) {
	if f.done {
		return f.Conn.Read(b)
	}
	if len(f.unread) == 0 {
		r, err := readRequest(f.Conn)
		if err != nil {
			return 0, err
		}
		f.unread = r.data
	}
	n := copy(b, f.unread)
	f.unread = f.unread[n:]
	return n, nil
}

func (f *framed) Write(b []byte) (int, error) {
	if f.done {
		return f.Conn.Write(b)
	}
	return len(b), new(reply(b)).sendAs(f.Conn, packetPrelogin)
}

// certificate has a negative serial number, like half of those that SQL Server generates. Go does not create such a
// number, so the sign is set afterwards. That spoils the signature, which a client that trusts the server does not
// check. Each session gets a new certificate, since a client does not parse a cached certificate again.
func certificate() (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	serial := []byte("a serial number")
	template := &x509.Certificate{SerialNumber: new(big.Int).SetBytes(serial)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return tls.Certificate{}, err
	}
	der[bytes.Index(der, serial)] |= 0x80
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}
