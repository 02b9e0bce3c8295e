package serve

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

// pipes is a listener of connections in memory.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error { return nil }

func (p pipes) Addr() net.Addr { return &net.UnixAddr{} }

// A body that never arrives does not keep the connection open, and the deadline for the body does not
// cancel a long action.
func TestWithBody(t *testing.T) {
	for name, test := range map[string]struct{ sent, want string }{
		"none":      {"GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n", " 200 "},
		"missing":   {"GET / HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\n", " 400 "},
		"cut short": {"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\nwhy", " 400 "},
		"chunked":   {"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nwhy\r\n", " 400 "},
		"too large": {"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 999999\r\n\r\n" + strings.Repeat("x", maxBody+1), " 400 "},
		"whole":     {"POST / HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: 3\r\n\r\nwhy", " 200 "},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				server := &http.Server{ReadHeaderTimeout: time.Second, Handler: withBody(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					time.Sleep(10 * bodyTimeout) // simulate a long action
					if body, err := io.ReadAll(r.Body); err != nil || string(body) != "why" && r.Method == http.MethodPost || r.Context().Err() != nil {
						w.WriteHeader(http.StatusTeapot)
					}
				}))}
				listener := make(pipes)
				go func() { _ = server.Serve(listener) }()
				client, conn := net.Pipe()
				defer client.Close()
				listener <- conn
				close(listener)
				go func() { _, _ = io.WriteString(client, test.sent) }()
				answer, err := io.ReadAll(client)
				if line, _, _ := strings.Cut(string(answer), "\n"); err != nil || !strings.Contains(line, test.want) {
					t.Errorf("the server answered %q (error %v), want %q", line, err, test.want)
				}
			})
		})
	}
}
