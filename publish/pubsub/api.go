package pubsub

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/publish/internal/seldom"
)

// This file speaks Pub/Sub's REST API. Google's SDK would raise many of a service's requirements, and it refuses a
// key after an error until it is told to resume. REST has no streaming pull, and its payloads travel as base64, which
// lowers their limit by a quarter.

// maxAnswer limits what is read of an answer. A pull returns up to 10 MB, before they are encoded.
const maxAnswer = 128 << 20

// NewTransport returns a transport for the client of a [Publisher] or [Source]. Unlike [http.DefaultTransport], it keeps
// enough idle connections for a relay's requests, and notices an HTTP/2 connection that leads nowhere. It sends no login.
func NewTransport() *http.Transport {
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLSHandshakeTimeout: 10 * time.Second,
		MaxIdleConnsPerHost: 4 * parallel, // a relay has four workers by default
		IdleConnTimeout:     90 * time.Second,
		ForceAttemptHTTP2:   true,
		HTTP2:               &http.HTTP2Config{SendPingTimeout: 15 * time.Second, PingTimeout: 10 * time.Second},
	}
}

// api sends requests about the resources of a project.
type api struct {
	client        *http.Client
	host, project string
	base          string       // the project's URL, with a slash at its end
	renewals      seldom.Limit // of the connections
}

func newAPI(client *http.Client, endpoint, project string) (*api, error) {
	u, err := url.Parse(strings.TrimSuffix(endpoint, "/"))
	switch {
	case err != nil, u.Scheme != "https" && u.Scheme != "http", u.Hostname() == "", *u != url.URL{Scheme: u.Scheme, Host: u.Host}:
		return nil, errors.New("the endpoint cannot be used: give only a scheme and a host, as in https://" + exampleHost)
	case !projectName.MatchString(project):
		return nil, errors.New("the project cannot be used: give its id, such as my-shop-123")
	}
	if client == nil {
		client = &http.Client{Transport: NewTransport()}
	}
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	client = &http.Client{Transport: client.Transport, CheckRedirect: stay}
	return &api{client: client, host: u.Host, project: project, base: u.String() + "/v1/projects/" + project + "/"}, nil
}

// disconnect closes the idle connections. It does so twice, since an HTTP/2 connection is still busy just after its requests were canceled.
func (a *api) disconnect() {
	a.client.CloseIdleConnections()
	time.AfterFunc(time.Second, a.client.CloseIdleConnections)
}

func topicPath(name string) string { return "topics/" + url.PathEscape(name) }

// call sends a request and decodes the answer into result. Without a body, the request is a GET. Call returns when ctx
// ends, even if the transport is waiting for a token and ignores that.
func (a *api) call(ctx context.Context, path string, body []byte, result any) error {
	type outcome struct {
		answer []byte
		err    error
	}
	done := make(chan outcome, 1)
	go func() {
		answer, err := a.exchange(ctx, path, body)
		done <- outcome{answer, err}
	}()
	var o outcome
	select {
	case o = <-done:
	case <-ctx.Done():
		o.err = ctx.Err()
	}
	refusal, refused := errors.AsType[*refusalError](o.err)
	switch {
	case o.err == nil:
		if err := json.Unmarshal(o.answer, result); err != nil {
			return fmt.Errorf("%s does not answer as Pub/Sub does: check the endpoint", a.host)
		}
		return nil
	case refused:
		if refusal.code >= http.StatusInternalServerError {
			a.renewals.Do(a.client.CloseIdleConnections) // a new one may lead to another server
		}
		return o.err
	}
	if !errors.Is(ctx.Err(), context.Canceled) {
		a.client.CloseIdleConnections() // they may lead nowhere either, and each would cost a timeout
	}
	if ctx.Err() != nil {
		return fmt.Errorf("no answer from %s: %w", a.host, context.Cause(ctx))
	}
	return o.err
}

func (a *api) exchange(ctx context.Context, path string, body []byte) ([]byte, error) {
	method := http.MethodPost
	if body == nil {
		method = http.MethodGet
	}
	request, err := http.NewRequestWithContext(ctx, method, a.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, secret.RedactURL(err)
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := a.client.Do(request)
	if err != nil {
		return nil, secret.RedactURL(err)
	}
	defer response.Body.Close() //nolint:errcheck // it is only read
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxAnswer))
	if err == nil && response.StatusCode != http.StatusOK {
		err = newRefusal(response.StatusCode, answer)
	}
	return answer, err
}
