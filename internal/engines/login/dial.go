package login

import (
	"context"
	"fmt"
	"net"
)

// DialAddress is the DSN option that names a TCP proxy or a tunnel. Certificates, password files and tokens still
// refer to the DSN's host.
const DialAddress = "dial_address"

// Dialer returns a dial function that connects to address, whatever the driver asks for.
func Dialer(address string) (func(ctx context.Context, _, _ string) (net.Conn, error), error) {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return nil, fmt.Errorf("dsn option %s is no address: write it as host:port", DialAddress)
	}
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}, nil
}
