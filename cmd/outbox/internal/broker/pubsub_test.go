package broker

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/relay"
)

func TestPubSubURLsAreRefused(t *testing.T) {
	password := cmdtest.PasswordFile(t)
	for url, want := range map[string]string{
		"pubsub:":                                                "url cannot be used",
		"pubsub://h":                                             "googleapis.com/PROJECT",
		"pubsub://h,g/shop":                                      "googleapis.com/PROJECT",
		"pubsub://h/projects/shop":                               "googleapis.com/PROJECT",
		"pubsub://h/My Shop":                                     "give its id",
		"pubsub://u:hunter2@h/shop":                              "the URL has a user",
		"pubsub://pubsub.googleapis.com/shop":                    "such as europe-west1-pubsub.googleapis.com",
		"pubsub://h/shop?topic=a&prefix=b":                       "exclude each other",
		"pubsub://h/shop?subscription=a":                         "only for sources",
		"pubsub://h/shop?tls=maybe":                              "give true or false",
		"pubsub://h/shop?missing_grace=1":                        "give a duration",
		"pubsub://h/shop?ca=/no/ca":                              "/no/ca",
		"pubsub://h/shop?credentials_file=/no/file":              "/no/file",
		"pubsub://h/shop?credentials_file=" + password:           "holds no credentials",
		"pubsub://h/shop?tls=false&credentials_file=" + password: "sends no login",
	} {
		refusesURL(t, nil, url, want)
	}
	refusesURL(t, map[string]string{googleVariable: password}, "pubsub://h/shop", googleVariable)
}

func TestPubSubSources(t *testing.T) {
	open := func(url string) (*Source, error) {
		return OpenSource(&cli.Process{Getenv: cmdtest.With(t, nil).Getenv}, url, nil)
	}
	for url, want := range map[string]string{
		"pubsub://h/shop?topic=a":          "only for publishers",
		"pubsub://h/shop?subscription=a/b": "give only its name",
		"pubsub://h/shop?unordered=maybe":  "give true or false",
	} {
		if _, err := open(url); !cli.IsUsage(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", url, err, want)
		}
	}
	global, err1 := open("pubsub://pubsub.googleapis.com/shop")
	named, err2 := open("pubsub://h/shop?subscription=billing&unordered=true")
	other, err3 := open("pubsub://h/other?subscription=billing")
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	if !global.NeedsName() || named.NeedsName() || !global.Shares("billing", named, "") || named.Shares("", other, "") {
		t.Error("want sources to share messages exactly if they have the same project and subscription")
	}
	if cfg := Telemetry("pubsub://h/shop?prefix=shop."); cfg.System != "gcp_pubsub" || cfg.Destination("orders") != "shop.orders" {
		t.Errorf("traces name %s and %s, want gcp_pubsub and shop.orders", cfg.System, cfg.Destination("orders"))
	}
}

// A fakeGoogle plays Pub/Sub, the token service and the metadata server. A token is an account's name and a number.
type fakeGoogle struct {
	t          *testing.T
	url, login string // of Pub/Sub, and of the other two

	mu      sync.Mutex
	life    int    // of new tokens, in seconds
	revoked string // the account that is refused
	issued  int
	used    string        // the last request's Authorization
	hold    chan struct{} // if set, a login waits for it
}

// newFakeGoogle also points the default credentials at the fake, and away from this machine's.
func newFakeGoogle(t *testing.T) *fakeGoogle {
	t.Helper()
	g := &fakeGoogle{t: t, life: 3600, revoked: "nobody"}
	ca, config := cmdtest.Authority(t)
	login, api := httptest.NewServer(http.HandlerFunc(g.issue)), httptest.NewUnstartedServer(http.HandlerFunc(g.serve))
	api.TLS = config
	api.StartTLS()
	t.Cleanup(login.Close)
	t.Cleanup(api.Close)
	g.url, g.login = "pubsub://"+api.Listener.Addr().String()+"/shop?ca="+ca, login.URL
	for name, value := range map[string]string{googleVariable: "", "HOME": t.TempDir(), "APPDATA": t.TempDir(), "GCE_METADATA_HOST": login.Listener.Addr().String()} {
		t.Setenv(name, value)
	}
	return g
}

func (g *fakeGoogle) with(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

func (g *fakeGoogle) issue(w http.ResponseWriter, r *http.Request) {
	if !strings.HasSuffix(r.URL.Path, "/token") {
		http.NotFound(w, r)
		return
	}
	var hold chan struct{}
	if g.with(func() { hold = g.hold }); hold != nil {
		<-hold
	}
	claims := struct{ Iss string }{"machine"}
	if parts := strings.Split(r.FormValue("assertion"), "."); len(parts) == 3 {
		text, _ := base64.RawURLEncoding.DecodeString(parts[1])
		_ = json.Unmarshal(text, &claims)
	}
	g.with(func() {
		if claims.Iss == g.revoked {
			http.Error(w, `{"error":"invalid_grant","echo":"hunter2"}`, http.StatusBadRequest)
			return
		}
		g.issued++
		_, _ = fmt.Fprintf(w, `{"access_token":"%s-%d","token_type":"Bearer","expires_in":%d}`, claims.Iss, g.issued, g.life)
	})
}

func (g *fakeGoogle) serve(w http.ResponseWriter, r *http.Request) {
	g.with(func() {
		if g.used = r.Header.Get("Authorization"); strings.Contains(g.used, g.revoked) {
			http.Error(w, `{"error":{"status":"UNAUTHENTICATED"}}`, http.StatusUnauthorized)
			return
		}
		_, _ = io.WriteString(w, `{"subscriptions":["s"],"messageIds":["1"]}`)
	})
}

var googleKey = sync.OnceValue(func() []byte {
	key, _ := rsa.GenerateKey(rand.Reader, 1024) // it is quick to make
	return pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
})

// account returns the text of a service account's file.
func (g *fakeGoogle) account(name string) string {
	return fmt.Sprintf(`{"type":"service_account","client_email":%q,"private_key":%q,"token_uri":%q}`, name, googleKey(), g.login+"/token")
}

// open returns a function that publishes a message for each of some keys.
func (g *fakeGoogle) open(url string, env map[string]string) (publish func(context.Context) error) {
	g.t.Helper()
	p, err := Open(&cli.Process{Getenv: cmdtest.With(g.t, env).Getenv}, url, "/shop", new(relay.Config), nil)
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { p.(io.Closer).Close() })
	return func(ctx context.Context) error {
		var ms []relay.Message
		for _, topic := range []string{"orders", "refunds", "stock"} {
			ms = append(ms, relay.Message{Message: outbox.Message{ID: uuid.New(), Topic: topic}})
		}
		return errors.Join(p.Publish(ctx, ms)...)
	}
}

// uses publishes until that succeeds with a token that begins with want.
func (g *fakeGoogle) uses(publish func(context.Context) error, want string) {
	g.t.Helper()
	await.NoError(g.t, "the token "+want, func(ctx context.Context) (err error) {
		err = publish(ctx)
		g.with(func() {
			if err == nil && !strings.HasPrefix(g.used, "Bearer "+want) {
				err = errors.New("the token is " + g.used)
			}
		})
		return err
	})
}

// pauses publishes until that fails with the text.
func (g *fakeGoogle) pauses(publish func(context.Context) error, text string) {
	g.t.Helper()
	await.True(g.t, "the error "+text, func() bool {
		err := publish(g.t.Context())
		if !relay.IsUnavailable(err) || strings.Contains(err.Error(), "hunter2") {
			g.t.Fatalf("got %v, want a pause that shows no secret", err)
		}
		return strings.Contains(err.Error(), text)
	})
}

func TestGoogleFileIsReadAgain(t *testing.T) {
	g := newFakeGoogle(t)
	file := cmdtest.File(t, g.account("ann"))
	publish := g.open(g.url+"&credentials_file="+file, map[string]string{googleVariable: "/no/file"})
	g.uses(publish, "ann-1")
	g.uses(publish, "ann-1")
	g.with(func() { g.revoked = "ann" })
	g.pauses(publish, "400 invalid_grant")
	cmdtest.WriteFile(t, file, "hunter2")
	g.pauses(publish, "holds no credentials")
	cmdtest.WriteFile(t, file, g.account("bob"))
	g.uses(publish, "bob-2")
}

func TestGoogleTokenIsRenewedEarly(t *testing.T) {
	g := newFakeGoogle(t)
	g.life = int(googleEarly.Seconds())
	publish := g.open(g.url, map[string]string{googleVariable: cmdtest.File(t, g.account("ann"))})
	g.uses(publish, "ann-")
	var next string
	g.with(func() { g.life, next = 3600, fmt.Sprint("ann-", g.issued+1) })
	g.uses(func(ctx context.Context) error {
		if err := publish(ctx); err != nil {
			t.Errorf("a message failed during the renewal: %v", err)
		}
		return nil
	}, next)
}

func TestGoogleDefaultCredentials(t *testing.T) {
	g := newFakeGoogle(t)
	g.revoked = "machine"
	publish := g.open(g.url, nil)
	if err := publish(t.Context()); !relay.IsUnavailable(err) || !strings.Contains(err.Error(), "log in to Google") {
		t.Errorf("got %v, want a pause for the login", err)
	}
	g.with(func() { g.revoked = "nobody" })
	g.uses(publish, "machine-1")
}

// Neither opening a URL nor a call whose context has ended waits for a login that hangs.
func TestGoogleLoginHangs(t *testing.T) {
	g := newFakeGoogle(t)
	g.hold = make(chan struct{})
	release := sync.OnceFunc(func() { close(g.hold) })
	defer release()
	publish := g.open(g.url, nil)
	ctx, cancel := context.WithTimeout(t.Context(), googleInterval/10)
	defer cancel()
	if err := publish(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want the timeout", err)
	}
	release()
	g.uses(publish, "machine-")
}

func TestEmulatorGetsNoLogin(t *testing.T) {
	g := newFakeGoogle(t)
	emulator := httptest.NewServer(http.HandlerFunc(g.serve))
	defer emulator.Close()
	publish := g.open("pubsub://"+emulator.Listener.Addr().String()+"/shop?tls=false", map[string]string{googleVariable: cmdtest.File(t, g.account("ann"))})
	err := publish(t.Context())
	g.with(func() {
		if err != nil || g.used != "" || g.issued > 0 {
			t.Errorf("got %v, the login %q and %d tokens, want none", err, g.used, g.issued)
		}
	})
}
