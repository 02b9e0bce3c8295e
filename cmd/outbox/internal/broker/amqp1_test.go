package broker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/publish/amqp1"
)

func TestAMQP1OptionsAreRefused(t *testing.T) {
	ca, _ := cmdtest.Authority(t)
	password := cmdtest.PasswordFile(t)
	pasted := func(text string) string { return "servicebus://h?connection_string_file=" + cmdtest.File(t, text) }
	for url, want := range map[string]string{
		"amqp1:":                                    "write it as amqp1://",
		"amqp1://h/vhost":                           "in the option address",
		"amqp1://u:hunter2@h:port":                  "a number as its port",
		"amqp1://h,,g":                              "server 2",
		"amqp1://h?exchange=a":                      "is unknown",
		"amqp1://h?address=a&prefix=b":              "exclude each other",
		"amqp1://h?duplicate_id=hunter2":            "give true or false",
		"amqp1://h?multicast=hunter2":               "give true or false",
		"amqp1://h?sasl=hunter2":                    "use plain or external",
		"amqp1s://h?sasl=external":                  "needs a client certificate",
		"amqp1://h?password_file=" + password:       "needs a user",
		"amqp1://h?ca=" + ca:                        "write amqp1s://",
		"servicebus://h,g":                          "not a host",
		"servicebus://h/orders":                     "write it as servicebus://",
		"servicebus://h?multicast=true":             "is unknown",
		"servicebus://u@h":                          "needs its policy's name",
		"servicebus://h?password_file=" + password:  "needs its policy's name",
		"servicebus://u@h?connection_string_file=f": "open f",

		"servicebus://u@h?connection_string_file=" + password:                     "give one login",
		pasted("Endpoint=sb://h/;SharedAccessKey=hunter2"):                        "cannot be read",
		pasted("Endpoint=sb://g/;SharedAccessKeyName=a;SharedAccessKey=hunter2="): "another namespace",
	} {
		refusesURL(t, nil, url, want)
	}
}

func TestAMQP1Telemetry(t *testing.T) {
	for url, want := range map[string]string{"amqp1s://h?prefix=shop.": "amqp shop.orders", "servicebus://h?address=all": "servicebus all"} {
		if cfg := Telemetry(url); cfg.System+" "+cfg.Destination("orders") != want {
			t.Errorf("%s: got %s %s, want %s", url, cfg.System, cfg.Destination("orders"), want)
		}
	}
}

// fixedCredential stands in for Microsoft Entra ID.
type fixedCredential struct{}

func (fixedCredential) GetToken(_ context.Context, o policy.TokenRequestOptions) (azcore.AccessToken, error) {
	if !slices.Equal(o.Scopes, []string{serviceBusScope}) {
		return azcore.AccessToken{}, errors.New("wrong scope")
	}
	return azcore.AccessToken{Token: "entra", ExpiresOn: time.Now().Add(time.Hour)}, nil
}

func TestServiceBusLogin(t *testing.T) {
	const text = "endpoint=sb://H/; SharedAccessKeyName=pasted;SharedAccessKey=a2V5=;EntityPath=orders;"
	var made int
	login := func(url string, env map[string]string) amqp1.TokenFunc {
		b := newURL(&cli.Process{Getenv: cmdtest.With(t, env).Getenv}, url)
		b.parse(b.known(serviceBusNames)...)
		tokens := serviceBusLogin(b, func() (azcore.TokenCredential, error) { made++; return fixedCredential{}, nil })
		if b.err != nil {
			t.Fatal(b.err)
		}
		return tokens
	}
	ends := func(tokens amqp1.TokenFunc, want string) {
		t.Helper()
		if token, _, err := tokens(t.Context(), "amqps://h/orders"); err != nil || !strings.HasSuffix(token, want) {
			t.Errorf("got %q, %v, want the end %q", token, err, want)
		}
	}
	ends(login("servicebus://h:5671", map[string]string{connectionString: text}), "skn=pasted")
	ends(login("servicebus://h", map[string]string{connectionString: "Endpoint=sb://h;SharedAccessSignature=SharedAccessSignature sr=a&sig=b"}), "SharedAccessSignature sr=a&sig=b")
	ends(login("servicebus://own:key@h", map[string]string{connectionString: text}), "skn=own")
	ends(login("servicebus://h", map[string]string{"OUTBOX_SERVICEBUS_USER": "env", "OUTBOX_SERVICEBUS_PASSWORD": "key"}), "skn=env")

	file := cmdtest.File(t, text)
	tokens := login("servicebus://h?connection_string_file="+file, nil)
	cmdtest.WriteFile(t, file, strings.Replace(text, "pasted", "rotated", 1))
	ends(tokens, "skn=rotated")

	if tokens = login("servicebus://h", nil); made != 0 {
		t.Error("the credential of Entra ID is made before it is needed")
	}
	ends(tokens, "entra")
	ends(tokens, "entra")
	if made != 1 {
		t.Errorf("the credential of Entra ID is made %d times", made)
	}
}
