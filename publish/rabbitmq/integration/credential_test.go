package integration_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/relay"
)

const signingKey = "a key that signs the tests' tokens"

// oauthConfig makes the server accept tokens as well as passwords.
var oauthConfig = `[
{rabbit, [{channel_tick_interval, 500}, {auth_backends, [rabbit_auth_backend_internal, rabbit_auth_backend_oauth2]}]},
{rabbitmq_auth_backend_oauth2, [
  {resource_server_id, <<"rabbitmq">>},
  {key_config, [{signing_keys, #{<<"test">> => {map, #{
    <<"alg">> => <<"HS256">>, <<"kty">> => <<"oct">>, <<"k">> => <<"` + base64URL(signingKey) + `">>}}}}]}]}
].
`

func base64URL(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }

// token logs in with a JWT. It issues the first JWT when it is first used.
type token struct{ expires atomic.Int64 }

func (k *token) issue(life time.Duration) { k.expires.Store(time.Now().Add(life).Unix()) }

func (*token) Mechanism() string { return "PLAIN" }

func (k *token) Response() string {
	k.expires.CompareAndSwap(0, time.Now().Add(5*time.Second).Unix())
	jwt := base64URL(`{"alg":"HS256","kid":"test"}`) + "." + base64URL(fmt.Sprintf(
		`{"sub":"relay","aud":"rabbitmq","scope":"rabbitmq.write:*/* rabbitmq.configure:*/*","exp":%d}`, k.expires.Load()))
	mac := hmac.New(sha256.New, []byte(signingKey))
	mac.Write([]byte(jwt))
	return "\x00\x00" + jwt + "." + base64URL(string(mac.Sum(nil)))
}

// expiring implements Target.Expiring.
func (b *broker) expiring(context.Context) (_ relay.Publisher, expire, renew func(context.Context) error, err error) {
	k := new(token)
	p, err := rabbitmq.Connect("amqp://"+b.Address, rabbitmq.Config{}, amqp.Config{SASL: []amqp.Authentication{k}})
	expire = func(ctx context.Context) error {
		// The server caches permissions, so publish until its answer shows that the token has expired.
		for ctx.Err() == nil && relay.IsBackpressure(p.Publish(ctx, []relay.Message{suite.Message("nowhere", "")})[0]) {
			time.Sleep(100 * time.Millisecond)
		}
		return ctx.Err()
	}
	renew = func(context.Context) error {
		k.issue(time.Hour)
		return nil
	}
	return p, expire, renew, err
}

// login logs in as a user that the test can change.
type login struct{ user atomic.Value }

func (*login) Mechanism() string { return "PLAIN" }

func (l *login) Response() string { return "\x00" + l.user.Load().(string) + "\x00" + password }

// The server keeps the connection open and refuses everything on it, as older versions do after a
// token expires. The first call with a new credential must succeed.
func testRenewal(t *testing.T, b *broker) {
	b.control(t, "add_user", "spent", password)
	b.control(t, "set_permissions", "spent", "", "", "")
	queue := b.topic(t, amqp.QueueTypeClassic, nil)
	b.bind(t, queue, "amq.direct", queue, nil)
	for _, topic := range []string{queue, "amq.direct!" + queue} {
		l := new(login)
		l.user.Store("spent")
		var dials atomic.Int32
		p, err := rabbitmq.Connect("amqp://"+b.Address, rabbitmq.Config{Route: route}, amqp.Config{
			SASL: []amqp.Authentication{l},
			Dial: func(network, addr string) (net.Conn, error) {
				dials.Add(1)
				return new(net.Dialer).DialContext(t.Context(), network, addr)
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = p.Close() })
		ms := []relay.Message{suite.Message(topic, "a"), suite.Message(topic, "b"), suite.Message(topic, "c")}
		for _, err := range suite.Publish(t, p, ms...) {
			if !relay.IsUnavailable(err) {
				t.Errorf("with the old credential: %v, want a pause", err)
			}
		}
		l.user.Store(user)
		if err := errors.Join(suite.Publish(t, p, ms...)...); err != nil || dials.Load() != 2 {
			t.Errorf("with the new credential: %v after %d connections, want success after 2", err, dials.Load())
		}
	}
}
