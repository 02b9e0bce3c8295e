package main

import (
	"bytes"
	"context"
	"io"
	"log"
	"net"
	"os"
	"time"
)

const (
	proxyDelay  = time.Millisecond            // what the proxy adds to a round trip
	proxyTarget = "OUTBOX_PEERS_PROXY_TARGET" // this variable turns the program into a proxy for that address
	proxyReady  = "listening on "             // what the proxy logs before its own address
)

// becomeProxyIfAsked never returns in a process that [database.moveAway] has started.
func becomeProxyIfAsked() {
	if target := os.Getenv(proxyTarget); target != "" {
		log.Fatal(runProxy(context.Background(), target))
	}
}

func runProxy(ctx context.Context, target string) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	log.Print(proxyReady, listener.Addr())
	for {
		client, err := listener.Accept()
		if err != nil {
			return err
		}
		go forward(ctx, client, target) //nolint:errcheck // the client sees its connection end
	}
}

// forward serves one connection. The requests bear the whole delay, so that a round trip needs only one timer.
func forward(ctx context.Context, client net.Conn, target string) error {
	defer client.Close() //nolint:errcheck // nothing is buffered
	server, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return err
	}
	defer server.Close() //nolint:errcheck // nothing is buffered
	timer, err := newFineTimer()
	if err != nil {
		return err
	}
	defer timer.close()
	go func() {
		_, _ = io.Copy(client, server)
		_ = client.Close()
	}()
	return copyLate(ctx, server, client, timer.sleep)
}

// copyLate writes each chunk proxyDelay after its arrival. It reads on meanwhile, so that the delays of a
// long request's chunks overlap, as on a network.
func copyLate(ctx context.Context, to io.Writer, from net.Conn, sleep func(time.Duration) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type chunk struct {
		data []byte
		due  time.Time
	}
	underWay := make(chan chunk, 256)
	go func() {
		defer close(underWay)
		buffer := make([]byte, 64<<10)
		for {
			n, err := from.Read(buffer)
			if err == nil {
				err = put(ctx, underWay, chunk{bytes.Clone(buffer[:n]), time.Now().Add(proxyDelay)})
			}
			if err != nil {
				return
			}
		}
	}()
	for c := range underWay {
		if err := sleep(time.Until(c.due)); err != nil {
			return err
		}
		if _, err := to.Write(c.data); err != nil {
			return err
		}
	}
	return nil
}
