package broker

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/publish/amqp1"
	"github.com/outbox-suite/outbox/relay"
)

var serviceBusKind = kind{
	system: "servicebus", schemes: []string{"servicebus"}, publisher: openServiceBus, destination: prefixOr("address"),
	publisherForm: form{"servicebus://NAME.servicebus.windows.net", `one CloudEvent per message to Azure Service Bus; accepted when
the service says so`},
}

var serviceBusNames = optionNames{
	connection: "ca connection_string_file password_file",
	publisher:  "address missing_grace plain_headers prefix properties",
}

const (
	serviceBusEnv    = "OUTBOX_SERVICEBUS"
	connectionString = serviceBusEnv + "_CONNECTION_STRING"
	// serviceBusScope has two slashes, as in Microsoft's SDK.
	serviceBusScope = "https://servicebus.azure.net//.default"
)

// openServiceBus returns a publisher for Azure Service Bus. docs/deliver/brokers/amqp1.md lists the options.
func openServiceBus(b *brokerURL, source string) (relay.Publisher, error) {
	b.parse(b.known(serviceBusNames)...)
	cfg, options := amqp1Config(b, source), amqp.ConnOptions{TLSConfig: b.tls()}
	tokens := serviceBusLogin(b, func() (azcore.TokenCredential, error) { return azidentity.NewDefaultAzureCredential(nil) })
	if b.err != nil {
		return nil, b.err
	}
	return amqp1.ConnectServiceBus(b.servers, tokens, cfg, options)
}

// serviceBusLogin returns the tokens of a connection string, of a policy's key, or else of the credential that entra returns.
// Each token reads its file again.
func serviceBusLogin(b *brokerURL, entra func() (azcore.TokenCredential, error)) amqp1.TokenFunc {
	pasted, access := b.secret("connection_string_file", connectionString), b.access(serviceBusEnv)
	switch own := b.user != nil || b.has("password_file"); { // the URL's own login comes before the environment's
	case own && b.has("connection_string_file"):
		b.failf("option connection_string_file excludes a user and password_file: give one login")
	case !own && pasted.first != "":
		if _, err := parseConnectionString(pasted.first, b.servers); err != nil {
			b.failf("%w", err)
		}
		return func(ctx context.Context, audience string) (string, time.Time, error) {
			text, err := pasted.read()
			if err != nil {
				return "", time.Time{}, err
			}
			tokens, err := parseConnectionString(text, b.servers)
			if err != nil {
				return "", time.Time{}, err
			}
			return tokens(ctx, audience)
		}
	case access.user != "" && access.hasPassword:
		return func(ctx context.Context, audience string) (string, time.Time, error) {
			key, err := access.read()
			if err != nil {
				return "", time.Time{}, err
			}
			return amqp1.SharedAccessKey(access.user, key)(ctx, audience)
		}
	case access.user != "" || access.hasPassword:
		b.failf("a shared access key needs its policy's name in %s_USER, and the key in %[1]s_PASSWORD or password_file", serviceBusEnv)
	}
	return entraTokens(sync.OnceValues(entra))
}

// entraTokens returns tokens of Microsoft Entra ID. It calls credential only when a token is needed.
func entraTokens(credential func() (azcore.TokenCredential, error)) amqp1.TokenFunc {
	return func(ctx context.Context, _ string) (string, time.Time, error) {
		var token azcore.AccessToken
		c, err := credential()
		if err == nil {
			token, err = c.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{serviceBusScope}})
		}
		if err != nil {
			err = fmt.Errorf("%w: give the relay an identity in Microsoft Entra ID, or set %s", err, connectionString)
		}
		return token.Token, token.ExpiresOn, err
	}
}

// parseConnectionString returns the tokens of a connection string for the namespace. Its errors show no part of the text.
func parseConnectionString(text, namespace string) (amqp1.TokenFunc, error) {
	fields := make(map[string]string)
	for field := range strings.SplitSeq(text, ";") {
		name, value, _ := strings.Cut(field, "=")
		fields[strings.ToLower(strings.TrimSpace(name))] = strings.TrimSpace(value)
	}
	policy := fields["sharedaccesskeyname"]
	key := fields["sharedaccesskey"]
	signature := fields["sharedaccesssignature"]
	hasLogin := signature != "" || policy != "" && key != ""
	endpoint, err := url.Parse(fields["endpoint"])
	switch {
	case err != nil || endpoint.Host == "" || !hasLogin:
		return nil, errors.New("the connection string cannot be read: write it as Endpoint=sb://HOST/;SharedAccessKeyName=POLICY;SharedAccessKey=KEY")
	case !strings.EqualFold(endpoint.Hostname(), (&url.URL{Host: namespace}).Hostname()):
		return nil, errors.New("the connection string is for another namespace: give the url the host of its Endpoint")
	case signature != "":
		return func(context.Context, string) (string, time.Time, error) { return signature, time.Time{}, nil }, nil
	}
	return amqp1.SharedAccessKey(policy, key), nil
}
