package webhook_test

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

// TestVerifyStandardExample uses the test vector of the Standard Webhooks libraries.
func TestVerifyStandardExample(t *testing.T) {
	h := http.Header{}
	h.Set("webhook-id", "msg_p5jXN8AQM9LWM0D4loKWxJek")
	h.Set("webhook-timestamp", "1614265330")
	h.Set("webhook-signature", "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=")
	const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	body := []byte(`{"test": 2432232314}`)
	const century = 100 * 365 * 24 * time.Hour
	if err := webhook.Verify(h, body, century, secret); err != nil {
		t.Error(err)
	}
	if err := webhook.Verify(h, body, 0, secret); !errors.Is(err, webhook.ErrNotVerified) {
		t.Errorf("a years-old request: got %v, want ErrNotVerified", err)
	}
}

func TestSignature(t *testing.T) {
	for _, mode := range []webhook.Mode{webhook.Structured, webhook.Binary} {
		header, body := requestOf(t, webhook.Config{Mode: mode, Secrets: []string{secretNew, secretOld}}, messages(1)[0])
		for _, secrets := range [][]string{{secretOld}, {secretNew}, {secretOld, secretNew}, {"whsec_" + strings.Repeat("A", 32), secretNew}} {
			if err := webhook.Verify(header, body, 0, secrets...); err != nil {
				t.Errorf("mode %d, secrets %v: %v", mode, secrets, err)
			}
		}
		refused := func(what string, change func(h http.Header), body []byte, tolerance time.Duration, secret string) {
			t.Helper()
			h := header.Clone()
			change(h)
			if err := webhook.Verify(h, body, tolerance, secret); !errors.Is(err, webhook.ErrNotVerified) {
				t.Errorf("mode %d: %s: %v, want it refused", mode, what, err)
			}
		}
		same := func(http.Header) {}
		refused("another body", same, append([]byte(" "), body...), 0, secretOld)
		refused("no body", same, nil, 0, secretOld)
		refused("another secret", same, body, 0, "whsec_"+strings.Repeat("A", 32))
		refused("another id", func(h http.Header) { h.Set("webhook-id", "x") }, body, 0, secretOld)
		refused("moved dot", func(h http.Header) {
			h.Set("webhook-id", h.Get("webhook-id")+"."+h.Get("webhook-timestamp"))
		}, body, 0, secretOld)
		for _, name := range []string{"webhook-id", "webhook-timestamp", "webhook-signature"} {
			refused("no "+name, func(h http.Header) { h.Del(name) }, body, 0, secretOld)
		}
		for _, stamp := range []string{"now", "", "1e9", "99999999999999999999", "-1", "9223372036854775807"} {
			refused("timestamp "+stamp, func(h http.Header) { h.Set("webhook-timestamp", stamp) }, body, 0, secretOld)
		}
		for _, signature := range []string{"v1", "v1,", "v1,%", strings.ReplaceAll(header.Get("webhook-signature"), "v1,", "v1a,"), strings.TrimPrefix(strings.Fields(header.Get("webhook-signature"))[1], "v1,")} {
			refused("signature "+signature, func(h http.Header) { h.Set("webhook-signature", signature) }, body, 0, secretOld)
		}
		refused("too strict", same, body, -time.Hour, secretOld)
	}
	header, body := requestOf(t, webhook.Config{}, messages(1)[0])
	if header.Get("webhook-signature") != "" || header.Get("webhook-id") == "" || header.Get("webhook-timestamp") == "" {
		t.Errorf("without secrets the header is %v, want an id, a timestamp and no signature", header)
	}
	if err := webhook.Verify(header, body, 0, secretOld); !errors.Is(err, webhook.ErrNotVerified) {
		t.Errorf("without a signature: got %v, want ErrNotVerified", err)
	}
}

// A timestamp is refused on either side of the tolerance.
func TestTolerance(t *testing.T) {
	for age, ok := range map[time.Duration]bool{
		-time.Hour: false, -6 * time.Minute: false, -4 * time.Minute: true, 0: true, 4 * time.Minute: true, 6 * time.Minute: false, time.Hour: false,
	} {
		h := http.Header{}
		h.Set("webhook-id", "id")
		h.Set("webhook-timestamp", strconv.FormatInt(time.Now().Add(-age).Unix(), 10))
		h.Set("webhook-signature", "v1,"+signed(t, secretOld, "id."+h.Get("webhook-timestamp")+".body"))
		if err := webhook.Verify(h, []byte("body"), 0, secretOld); (err == nil) != ok {
			t.Errorf("age %v: %v, want it verified: %v", age, err, ok)
		}
	}
}

func TestSecretsAreRefused(t *testing.T) {
	const part = "aHVudGVyMg" // no error may show this
	for _, secret := range []string{
		"", part, "whsec_", "whsec_" + part + "==", "whsec_%" + part, "WHSEC_" + strings.Repeat(part, 4),
		"whsec_" + strings.Repeat("A", 28), "whsec_" + strings.Repeat("A", 88),
		strings.TrimPrefix(secretOld, "whsec_"), secretOld + " ",
	} {
		_, err := webhook.New("http://host", webhook.Config{Secrets: []string{secretOld, secret}})
		if err == nil || !strings.Contains(err.Error(), "secret 2 cannot be used") || strings.Contains(err.Error(), part) {
			t.Errorf("%q: got %v, want an error that names secret 2 without showing it", secret, err)
		}
		if err := webhook.Verify(http.Header{}, nil, 0, secret); err == nil || errors.Is(err, webhook.ErrNotVerified) {
			t.Errorf("%q: %v, want an error about the secret", secret, err)
		}
	}
	if err := webhook.Verify(http.Header{}, nil, 0); err == nil || errors.Is(err, webhook.ErrNotVerified) {
		t.Errorf("no secret: %v, want an error about the missing secret", err)
	}
}

// A retry keeps its id; a replay gets a new one.
func TestWebhookID(t *testing.T) {
	var ids []string
	s := serve(t, func(_ http.ResponseWriter, r *http.Request) { ids = append(ids, r.Header.Get("webhook-id")) })
	p := open(t, s.URL, webhook.Config{})
	ms := messages(1)
	for _, replay := range []int{0, 0, 1, 2} {
		ms[0].Replay = replay
		ms[0].Attempt++
		if err := first(p.Publish(t.Context(), ms)); err != nil {
			t.Fatal(err)
		}
	}
	id := ms[0].ID.String()
	if got, want := strings.Join(ids, " "), id+" "+id+" "+id+"-replay-1 "+id+"-replay-2"; got != want {
		t.Errorf("ids %s, want %s", got, want)
	}
}

// signed computes a signature independently of the package.
func signed(t *testing.T, secret, content string) string {
	t.Helper()
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
	if err != nil {
		t.Fatal(err)
	}
	h := hmac.New(sha256.New, key)
	h.Write([]byte(content))
	return base64.StdEncoding.EncodeToString(h.Sum(nil))
}

func TestEd25519(t *testing.T) {
	encode := base64.StdEncoding.EncodeToString
	private := ed25519.NewKeyFromSeed([]byte(strings.Repeat("seed", 8)))
	public, other := "whpk_"+encode(private[32:]), ed25519.NewKeyFromSeed(make([]byte, 32))[32:]
	for _, raw := range [][]byte{private.Seed(), private} {
		h, body := requestOf(t, webhook.Config{Secrets: []string{secretOld, "whsk_" + encode(raw)}}, messages(1)[0])
		content := h.Get("webhook-id") + "." + h.Get("webhook-timestamp") + "." + string(body)
		want := "v1," + signed(t, secretOld, content) + " v1a," + encode(ed25519.Sign(private, []byte(content)))
		if got := h.Get("webhook-signature"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if err := webhook.Verify(h, body, 0, public); err != nil {
			t.Error(err)
		}
		forged := h.Clone()
		forged.Set("webhook-signature", "v1,"+signed(t, encode(private[32:]), content)+" v1,"+signed(t, "", content))
		for name, err := range map[string]error{
			"another body":             webhook.Verify(h, body[1:], 0, public),
			"another key":              webhook.Verify(h, body, 0, "whpk_"+encode(other)),
			"HMAC with the public key": webhook.Verify(forged, body, 0, public),
		} {
			if !errors.Is(err, webhook.ErrNotVerified) {
				t.Errorf("%s: %v, want it refused", name, err)
			}
		}
	}
	for _, bad := range []string{public, "whsk_" + encode(private[:31]), "whsk_" + encode(append(private.Seed(), other...))} {
		if _, err := webhook.New("http://host", webhook.Config{Secrets: []string{bad}}); err == nil {
			t.Errorf("New accepted %s as a signing key, want an error", bad)
		}
	}
}

func TestEndpointIDWithADotIsRefused(t *testing.T) {
	const id = "acme.example"
	cfg := webhook.Config{EndpointID: id}
	errs := map[string]error{}
	_, errs["New"] = webhook.New("http://host.invalid", cfg)
	_, errs["NewHosts"] = webhook.NewHosts(func(string) string { return "" }, cfg)
	_, errs["NewLookup"] = webhook.NewLookup(byName, cfg)
	_, errs["NewSource"] = webhook.NewSource(webhook.SourceConfig{Secrets: []string{secretNew}, EndpointID: id})
	errs["a lookup"] = publishOne(t, openLookup(t, func(context.Context, string) (webhook.Endpoint, error) {
		return webhook.Endpoint{URL: "http://host.invalid", ID: id}, nil
	}, webhook.Config{Transport: roundTrip(byPath)}))
	for name, err := range errs {
		if err == nil || !strings.Contains(err.Error(), "choose an id without one") {
			t.Errorf("%s: got %v, want a refusal with its remedy", name, err)
		}
	}
	if err := errs["a lookup"]; !relay.IsBackpressure(err) {
		t.Errorf("a lookup: got %v, want its topic to wait", err)
	}
	if _, err := webhook.NewSource(webhook.SourceConfig{Unsigned: true, EndpointID: "acme"}); err == nil {
		t.Error("NewSource accepted an id that it would not check")
	}
}

// A request whose own signature fails is not sent, and costs no attempt.
func TestOwnSignatureFails(t *testing.T) {
	s := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("the endpoint got a request") })
	for name, sign := range map[string]func(http.Header, []byte) error{
		"error":      func(http.Header, []byte) error { return errLookup },
		"bad header": func(h http.Header, _ []byte) error { h.Set("X-Signature", token+"\n."); return nil },
	} {
		err := publishOne(t, openLookup(t, func(context.Context, string) (webhook.Endpoint, error) {
			return webhook.Endpoint{URL: s.URL, Sign: sign}, nil
		}, webhook.Config{Allow: loopback}))
		if !relay.IsUnavailable(err) {
			t.Errorf("%s: got %v, want the message to wait", name, err)
		}
		secretFree(t, err)
	}
}
