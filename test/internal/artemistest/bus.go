package artemistest

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/test/internal/tlstest"
)

// WithTLS returns an address that ends TLS and leads to the server.
func (s *Server) WithTLS(tb testing.TB, config *tls.Config) string {
	tb.Helper()
	return tlstest.Front(tb, config, s.Address)
}

// A Claim is a request to $cbs, the node of Azure Service Bus that takes tokens.
type Claim struct{ Audience, Type, Token, Expiration string }

// AnswerClaims plays $cbs until the test ends, on a server that lets anyone in. It answers each claim with
// the status that judge returns. Unlike Service Bus, the server works without a valid token.
func (s *Server) AnswerClaims(tb testing.TB, judge func(Claim) int) {
	tb.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	must := func(err error) {
		tb.Helper()
		if err != nil {
			tb.Fatal(err)
		}
	}
	var done sync.WaitGroup
	tb.Cleanup(func() { cancel(); done.Wait() })
	// A client sends to $cbs and receives from it. So each side gets all requests and answers, and picks its own.
	must(s.Manage(ctx, nil, "broker", "createAddress", "$cbs", "MULTICAST"))
	conn, err := s.Dial(ctx, User, Password)
	must(err)
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	session, err := conn.NewSession(ctx, nil)
	must(err)
	requests, err := session.NewReceiver(ctx, "$cbs", &amqp.ReceiverOptions{RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr()})
	must(err)
	answers, err := session.NewSender(ctx, "$cbs", nil)
	must(err)
	done.Go(func() {
		for {
			m, err := requests.Receive(ctx, nil)
			if err == nil && m.ApplicationProperties["operation"] == "put-token" {
				err = answer(ctx, answers, m, judge)
			}
			if err != nil {
				if ctx.Err() == nil {
					tb.Errorf("$cbs: %v", err)
				}
				return
			}
		}
	})
}

func answer(ctx context.Context, answers *amqp.Sender, m *amqp.Message, judge func(Claim) int) error {
	if m.Properties == nil || m.Properties.MessageID == nil || m.Properties.ReplyTo == nil {
		return errors.New("a request lacks message-id or reply-to")
	}
	property := func(name string) string { s, _ := m.ApplicationProperties[name].(string); return s }
	token, _ := m.Value.(string)
	status := judge(Claim{property("name"), property("type"), token, property("expiration")})
	return answers.Send(ctx, &amqp.Message{
		Properties: &amqp.MessageProperties{CorrelationID: m.Properties.MessageID},
		// The description repeats the token, which a client must not log.
		ApplicationProperties: map[string]any{"status-code": int32(status), "status-description": http.StatusText(status) + " " + token}, //nolint:gosec // a status
		Value:                 "",
	}, nil)
}

// Signed checks that the claim has a valid shared access signature for its audience.
func (c Claim) Signed(policy, key string) error {
	query, ok := strings.CutPrefix(c.Token, "SharedAccessSignature ")
	fields, err := url.ParseQuery(query)
	if !ok || err != nil || c.Type != "servicebus.windows.net:sastoken" {
		return fmt.Errorf("a token of type %q is no signature", c.Type)
	}
	_, resource, _ := strings.Cut("&"+query, "&sr=") // it is signed as it is written
	resource, _, _ = strings.Cut(resource, "&")
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(resource + "\n" + fields.Get("se")))
	switch expiry, _ := strconv.ParseInt(fields.Get("se"), 10, 64); {
	case fields.Get("skn") != policy || fields.Get("sig") != base64.StdEncoding.EncodeToString(mac.Sum(nil)):
		return errors.New("the signature is wrong")
	case !strings.EqualFold(fields.Get("sr"), c.Audience):
		return errors.New("the signature is for another audience")
	case expiry < time.Now().Unix():
		return errors.New("the signature has expired")
	}
	return nil
}
