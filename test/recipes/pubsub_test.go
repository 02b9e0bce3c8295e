package recipes

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/test/internal/pubsubtest"
	"github.com/outbox-suite/outbox/test/internal/tlstest"
)

// The emulator would keep no data across a kill, so the trials only cut the connections to it.
func pubSubTrials(p *page) trials {
	p.LeaveOut(`^gcloud .*(add-iam-policy-binding|iam roles create)`, "the emulator has no permissions")
	topic, subscription := p.Take(`^gcloud pubsub topics create `), p.Take(`^gcloud pubsub subscriptions create `)
	publish, consume := p.functions("publishToPubSub", "consumeFromPubSub")

	try := func(relay, consumer program) func(*testing.T, *site) {
		return func(t *testing.T, s *site) {
			emulator := pubsubtest.Emulator(t)
			front := emulator.Front(t, s.tls)
			s.Serve(`[\w-]*pubsub\.googleapis\.com`, front.Address)
			s.Replace(`my-project`, pubsubtest.Project)
			s.Replace(`retention-duration=\d+d`, "retention-duration=7d") // the most that the emulator takes
			s.env["GOOGLE_APPLICATION_CREDENTIALS"] = serviceAccount(s)
			must(t, emulator.Do(t.Context(), http.MethodPut, "topics/"+s.parse(topic, 5, new(flag.FlagSet))[4], struct{}{}, nil))
			name, settings := subscriptionOf(s, subscription)
			must(t, emulator.Do(t.Context(), http.MethodPut, "subscriptions/"+name, settings, nil))
			s.survive(flow{broker: front, relay: relay, consumer: consumer})
		}
	}
	return trials{"command": try(p.command(`relay`), p.command(`receive`)), "Go": try(publish, consume)}
}

// subscriptionOf translates the command gcloud pubsub subscriptions create.
func subscriptionOf(s *site, create string) (name string, settings map[string]any) {
	var flags flag.FlagSet
	topic, ordered := flags.String("topic", "", ""), flags.Bool("enable-message-ordering", false, "")
	settings = make(map[string]any)
	days := func(text string) (seconds string, err error) {
		var n int
		_, err = fmt.Sscanf(text, "%dd", &n)
		return fmt.Sprint(n*24*60*60, "s"), err
	}
	flags.Func("message-retention-duration", "", func(text string) (err error) {
		settings["messageRetentionDuration"], err = days(text)
		return err
	})
	flags.Func("expiration-period", "", func(text string) (err error) {
		policy := make(map[string]any)
		if text != "never" {
			policy["ttl"], err = days(text)
		}
		settings["expirationPolicy"] = policy
		return err
	})
	name = s.parse(create, 5, &flags)[4]
	settings["topic"], settings["enableMessageOrdering"] = "projects/"+pubsubtest.Project+"/topics/"+*topic, *ordered
	return name, settings
}

// serviceAccount returns the file of an account that gets its tokens from a server of the test.
func serviceAccount(s *site) string {
	tokens := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"access_token": "made-up", "token_type": "Bearer", "expires_in": 3600}`)
	}))
	s.t.Cleanup(tokens.Close)
	account, err := json.Marshal(map[string]string{
		"type": "service_account", "client_email": "relay@shop.example", "private_key": tlstest.Key(s.t, s.tls), "token_uri": tokens.URL,
	})
	must(s.t, err)
	return cmdtest.File(s.t, string(account))
}
