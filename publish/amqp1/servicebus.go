package amqp1

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/publish/internal/missing"
)

// We reach Service Bus by plain AMQP, because Microsoft's SDK takes a released message for an accepted one.

const (
	// cbs is the node that takes tokens. Its name stands for claims-based security.
	cbs = "$cbs"
	// signaturePrefix begins a shared access signature. Any other token is a JSON Web Token.
	signaturePrefix = "SharedAccessSignature "
	// signatureLife is how long a signature from [SharedAccessKey] is valid.
	signatureLife = time.Hour
	// maxProperty and maxProperties limit the bytes of one application property, and of all.
	maxProperty, maxProperties = 32 << 10, 64 << 10
	// minRenewal and maxRenewal bound the time between two renewals of a token.
	minRenewal, maxRenewal = time.Second, 15 * time.Minute
)

// A TokenFunc returns a token for Service Bus, and when it expires. The token is a shared access signature, or an access
// token of Microsoft Entra ID for the scope https://servicebus.azure.net/.default. The audience is the URL of a queue or topic.
// The zero time means that the expiry is unknown. Calls may be concurrent.
type TokenFunc func(ctx context.Context, audience string) (token string, expires time.Time, err error)

// SharedAccessKey returns tokens that are signed with the key of a shared access policy.
func SharedAccessKey(policy, key string) TokenFunc {
	return func(_ context.Context, audience string) (string, time.Time, error) {
		expires := time.Now().Add(signatureLife).Truncate(time.Second)
		resource, expiry := strings.ToLower(url.QueryEscape(audience)), strconv.FormatInt(expires.Unix(), 10)
		mac := hmac.New(sha256.New, []byte(key))
		mac.Write([]byte(resource + "\n" + expiry))
		signature := url.QueryEscape(base64.StdEncoding.EncodeToString(mac.Sum(nil)))
		return signaturePrefix + "sr=" + resource + "&sig=" + signature + "&se=" + expiry + "&skn=" + url.QueryEscape(policy), expires, nil
	}
}

// ConnectServiceBus is like [Connect] for a namespace of Azure Service Bus, such as shop.servicebus.windows.net.
// It uses TLS, on port 5671 unless the namespace has another. An address is the name of a queue or topic.
//
// The publisher gets a token for each address. It gets a new one when half of the token's time is
// over, and at least every 15 minutes.
func ConnectServiceBus(namespace string, tokens TokenFunc, cfg Config, options amqp.ConnOptions) (*Publisher, error) {
	switch {
	case tokens == nil:
		return nil, fmt.Errorf("%s: there is no token function: pass one, for example from SharedAccessKey", name)
	case strings.ContainsAny(namespace, "/@,;="):
		return nil, fmt.Errorf("%s: the namespace is not a host: write it as NAME.servicebus.windows.net", name)
	}
	cfg.MissingGrace = cmp.Or(cfg.MissingGrace, missing.Forever)
	p, err := Connect("amqps://"+namespace, cfg, options)
	if err == nil {
		p.tokens = tokens
	}
	return p, err
}

var entityName = regexp.MustCompile(`^[A-Za-z0-9._~/-]{1,260}$`)

// checkEntity refuses an address that cannot name a queue or topic, such as $cbs.
func checkEntity(address string) error {
	if !entityName.MatchString(address) {
		return errors.New("a name in Service Bus has at most 260 letters, digits and ._~/-: choose another topic, or map it")
	}
	return nil
}

// checkProperties refuses application properties that are above the limits of Service Bus even without their encoding.
func checkProperties(properties map[string]any) error {
	var largest, total int
	for property, value := range properties {
		text, _ := value.(string)
		largest, total = max(largest, len(property)+len(text)), total+len(property)+len(text)
	}
	if largest > maxProperty || total > maxProperties {
		return fmt.Errorf("its properties have %d bytes and the largest has %d, but Service Bus takes %d and %d: shorten the headers", total, largest, maxProperties, maxProperty)
	}
	return nil
}

// A claim is the token that Service Bus holds for a link.
type claim struct {
	expires time.Time        // zero if there is none, or if it is unknown
	due     <-chan time.Time // fires when it is time to renew
}

// renew gives Service Bus a new token for l. A failure is an error only if no earlier token is still valid.
func (p *Publisher) renew(l *link, c *claim) error {
	ctx, cancel := context.WithTimeout(l.life, attachTimeout)
	defer cancel()
	expires, err := p.authorize(ctx, l.conn, l.address)
	if err == nil {
		c.expires = expires
	}
	left := time.Until(c.expires)
	switch {
	case err != nil && left <= 0:
		return err
	case c.expires.IsZero():
		c.due = time.After(maxRenewal)
	default:
		c.due = time.After(min(max(left/2, minRenewal), maxRenewal))
	}
	return nil
}

// authorize gives Service Bus a new token for an address, and returns when that expires.
func (p *Publisher) authorize(ctx context.Context, c *connection, address string) (time.Time, error) {
	audience := "amqps://" + strings.TrimSuffix(c.server.String(), ":5671") + "/" + address
	token, expires, err := p.tokens(ctx, audience)
	if err != nil {
		return expires, fmt.Errorf("get a token: %w", err)
	}
	return expires, c.putToken(ctx, audience, token, expires)
}

// putToken sends a token to $cbs and waits for the answer. Service Bus allows one such exchange at a time on a connection.
func (c *connection) putToken(ctx context.Context, audience, token string, expires time.Time) error {
	select {
	case c.claiming <- struct{}{}:
		defer func() { <-c.claiming }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	id := rand.Text()
	request := &amqp.Message{
		Properties:            &amqp.MessageProperties{MessageID: id, ReplyTo: new("cbs-" + id)},
		ApplicationProperties: map[string]any{"operation": "put-token", "type": "jwt", "name": audience},
		Value:                 token,
	}
	if strings.HasPrefix(token, signaturePrefix) {
		request.ApplicationProperties["type"] = "servicebus.windows.net:sastoken"
	}
	if !expires.IsZero() { // Microsoft's SDK for Go sends it in this form
		request.ApplicationProperties["expiration"] = strconv.FormatInt(expires.Unix(), 10)
	}
	answer, err := c.ask(ctx, request)
	if err != nil {
		// The condition is not about the link's address, so it must not decide the outcome.
		return fmt.Errorf("%w: %s", errNoExchange, describe(err))
	}
	status, _ := answer.ApplicationProperties["status-code"].(int32)
	description, _ := answer.ApplicationProperties["status-description"].(string)
	refused := &amqp.Error{Description: fmt.Sprintf("status %d: %s", status, strings.ReplaceAll(description, token, "[token]"))}
	switch status {
	case http.StatusOK, http.StatusAccepted:
		return nil
	case http.StatusNotFound:
		refused.Condition = amqp.ErrCondNotFound
	case http.StatusUnauthorized, http.StatusForbidden:
		refused.Condition = amqp.ErrCondUnauthorizedAccess
	default:
		refused.Condition = amqp.ErrCondInternalError
	}
	return fmt.Errorf("the token was refused: %w", refused)
}

// ask sends a request to $cbs on a new pair of links, and returns the answer.
func (c *connection) ask(ctx context.Context, request *amqp.Message) (*amqp.Message, error) {
	session, err := c.newSession() //nolint:contextcheck // see newSession
	if err != nil {
		return nil, err
	}
	defer session.Close(c.life) //nolint:errcheck,contextcheck // it fails only if the connection does
	sender, err := session.NewSender(ctx, cbs, nil)
	if err != nil {
		return nil, err
	}
	receiver, err := session.NewReceiver(ctx, cbs, &amqp.ReceiverOptions{
		TargetAddress: *request.Properties.ReplyTo, RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr(),
	})
	if err != nil {
		return nil, err
	}
	if err := sender.Send(ctx, request, nil); err != nil {
		return nil, err
	}
	for {
		answer, err := receiver.Receive(ctx, nil)
		if err != nil || answer.Properties != nil && answer.Properties.CorrelationID == request.Properties.MessageID {
			return answer, err
		}
	}
}
