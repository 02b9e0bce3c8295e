package serve

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/helpers/detach"
)

// checkAddress refuses a flag's value that is not host:port.
func checkAddress(flag, address string) error {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return nil
	}
	port, err := strconv.ParseUint(address, 10, 16)
	if err != nil {
		port = 9464
	}
	return cli.Usagef("%s %s is not an address: write host:port, for example 127.0.0.1:%d", flag, cli.Shown(address), port)
}

// listen opens the address that a flag names.
func listen(ctx context.Context, flag, address string) (net.Listener, error) {
	if err := checkAddress(flag, address); err != nil {
		return nil, err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: choose another address, or stop what listens there", flag, err)
	}
	return l, nil
}

// A webServer is an HTTP server whose requests may outlive the program's context.
type webServer struct {
	*http.Server
	interrupt context.CancelFunc // cancels the requests
}

// newWebServer sets no ReadTimeout or WriteTimeout, which would cancel a long action of the
// page or cut off its response.
func newWebServer(ctx context.Context, handler http.Handler) *webServer {
	requests, interrupt := context.WithCancel(context.WithoutCancel(ctx))
	return &webServer{&http.Server{
		BaseContext: func(net.Listener) context.Context { return detach.Limit(requests) },
		Handler:     withBody(handler), ReadHeaderTimeout: 5 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
	}, interrupt}
}

// shutdown gives active requests a moment to finish, and then drops them.
func (s *webServer) shutdown() error {
	const grace = 10 * time.Second
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	defer s.interrupt()
	// A longer action is canceled. It stops between two steps and records the interruption in the audit.
	defer time.AfterFunc(grace/2, s.interrupt).Stop()
	if err := s.Shutdown(ctx); err != nil {
		return errors.Join(err, s.Close())
	}
	return nil
}

const (
	// maxBody exceeds the size of any form on the page.
	maxBody = 400 << 10
	// bodyTimeout limits the time to read a request body.
	bodyTimeout = 5 * time.Second
)

// withBody reads the request body within bodyTimeout and then calls next. Without a
// ReadTimeout, the server would wait forever for an announced body, even an unused one.
func withBody(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Body == nil || r.Body == http.NoBody {
			next.ServeHTTP(w, r)
			return
		}
		control := http.NewResponseController(w)
		_ = control.SetReadDeadline(time.Now().Add(bodyTimeout)) // server connections support deadlines
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
		if err != nil {
			// Keep the deadline, so the server stops waiting for the rest.
			w.Header().Set("Connection", "close")
			http.Error(w, "The request's body is too large, or did not arrive in time.", http.StatusBadRequest)
			return
		}
		_ = control.SetReadDeadline(time.Time{})
		r.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(w, r)
	})
}
