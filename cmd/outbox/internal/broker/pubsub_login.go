package broker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

const (
	googleVariable = "GOOGLE_APPLICATION_CREDENTIALS"
	googleTimeout  = 20 * time.Second // bounds one request for a token
	googleInterval = time.Second      // the least time between two logins
	// A token is renewed in the background from googleEarly before its end, and is not used from googleLate before it.
	googleEarly, googleLate = 2 * time.Minute, 10 * time.Second
)

var googleScopes = []string{"https://www.googleapis.com/auth/cloud-platform", "https://www.googleapis.com/auth/pubsub"}

// googleLogin is a transport that adds Google's access token to each request. It looks for the credentials anew
// for each token, and gets the first token for the first request.
type googleLogin struct {
	*http.Transport
	file func() (string, error) // reads the credentials; nil for Google's default ones

	mu      sync.Mutex
	token   *oauth2.Token
	err     error         // of the last login
	ended   time.Time     // when that ended
	running chan struct{} // closed when the login under way ends; nil if there is none
}

// newGoogleLogin reads the credentials' file, if there is one. It does not use the network.
func newGoogleLogin(b *brokerURL, transport *http.Transport) *googleLogin {
	l, what := &googleLogin{Transport: transport}, googleVariable
	if b.has("credentials_file") {
		what = "option credentials_file"
	}
	if path := cmp.Or(b.options["credentials_file"], b.process.Getenv(googleVariable)); path != "" {
		l.file = renew(b, what, func() (string, error) {
			text, err := secret.ReadFile(path)
			if err == nil && !isGoogleCredentials(text) {
				err = errors.New("the file holds no credentials: give the JSON file of a service account or of workload identity federation")
			}
			return text, err
		}, path).read
	}
	return l
}

// isGoogleCredentials reports whether text is JSON that names a type of credentials.
func isGoogleCredentials(text string) bool {
	var credentials struct{ Type string }
	err := json.Unmarshal([]byte(text), &credentials)
	return err == nil && credentials.Type != ""
}

// RoundTrip implements [http.RoundTripper]. It drops a token that the server refuses.
func (l *googleLogin) RoundTrip(r *http.Request) (*http.Response, error) {
	token, err := l.await(r.Context())
	if err != nil {
		if r.Body != nil {
			_ = r.Body.Close()
		}
		return nil, fmt.Errorf("log in to Google: %w", err)
	}
	r = r.Clone(r.Context())
	token.SetAuthHeader(r)
	response, err := l.Transport.RoundTrip(r)
	if err == nil && response.StatusCode == http.StatusUnauthorized {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.token == token {
			l.token, l.err = nil, cmp.Or(l.err, errors.New("the token was refused (UNAUTHENTICATED): check the credentials"))
		}
	}
	return response, err
}

// await returns a token. It waits for a login only if the last token is of no use.
func (l *googleLogin) await(ctx context.Context) (*oauth2.Token, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.lasts(googleEarly) && l.running == nil && time.Since(l.ended) >= googleInterval {
		l.running = make(chan struct{})
		go l.renew(context.WithoutCancel(ctx))
	}
	if running := l.running; running != nil && !l.lasts(googleLate) {
		l.mu.Unlock()
		select {
		case <-running:
		case <-ctx.Done():
		}
		l.mu.Lock()
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
	if !l.lasts(0) {
		return nil, cmp.Or(l.err, errors.New("the new token has expired: check the clock"))
	}
	return l.token, nil
}

// lasts reports whether there is a token that is valid for more than d.
func (l *googleLogin) lasts(d time.Duration) bool {
	return l.token != nil && (l.token.Expiry.IsZero() || time.Until(l.token.Expiry) > d)
}

// renew logs in. A failure leaves the last token in use.
func (l *googleLogin) renew(ctx context.Context) {
	token, err := l.login(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.token = token
	}
	close(l.running)
	l.err = err
	l.ended = time.Now()
	l.running = nil
}

func (l *googleLogin) login(ctx context.Context) (*oauth2.Token, error) {
	// Some of the library's requests ignore the context, so the client has a timeout too.
	client := &http.Client{Timeout: googleTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, client), 3*googleTimeout)
	defer cancel()
	credentials, err := l.find(ctx)
	if err != nil {
		return nil, err
	}
	token, err := credentials.TokenSource.Token()
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its text has the whole answer
		var answer struct {
			Error       string `json:"error"`
			Description string `json:"error_description"`
		}
		_ = json.Unmarshal(refused.Body, &answer)
		return nil, fmt.Errorf("the answer is %.200q: check the credentials",
			strings.TrimSpace(fmt.Sprintf("%d %s %s", refused.Response.StatusCode, answer.Error, answer.Description)))
	}
	return token, err
}

func (l *googleLogin) find(ctx context.Context) (*google.Credentials, error) {
	if l.file == nil {
		credentials, err := google.FindDefaultCredentials(ctx, googleScopes...)
		if err != nil {
			return nil, fmt.Errorf("%w; or give the option credentials_file", err)
		}
		return credentials, nil
	}
	text, err := l.file()
	if err != nil {
		return nil, err
	}
	return google.CredentialsFromJSON(ctx, []byte(text), googleScopes...) //nolint:staticcheck // deprecated for untrusted files; this is the operator's own, of any type
}
