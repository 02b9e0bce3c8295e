// Package freeport finds local TCP ports for servers that tests start, stop and restart.
package freeport

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"testing"
)

// The ports lie below the ephemeral range, so the kernel does not give a port to another socket while
// the test's server is down.
const low, high = 20000, 32768

// claims keeps a reference to each port's UDP socket, so that the garbage collector does not close it.
var claims sync.Map

// Reserve returns an unused port. No other call returns it while this process lives, not even
// in another process: Reserve holds the UDP port of the same number.
func Reserve(ctx context.Context) (port int, err error) {
	for range 100 {
		port = low + rand.IntN(high-low)
		err = claim(ctx, port)
		if err == nil {
			return port, nil
		}
	}
	return 0, fmt.Errorf("no free port: %w", err)
}

func claim(ctx context.Context, port int) error {
	var config net.ListenConfig
	udp, err := config.ListenPacket(ctx, "udp", Address(port))
	if err != nil {
		return err
	}
	claims.Store(port, udp)
	tcp, err := config.Listen(ctx, "tcp", Address(port))
	if err != nil {
		return err
	}
	return tcp.Close()
}

// For reserves a port, or fails the test.
func For(tb testing.TB) int {
	tb.Helper()
	port, err := Reserve(tb.Context())
	if err != nil {
		tb.Fatal(err)
	}
	return port
}

// Address returns the loopback address with the port.
func Address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
