package recipes

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/need"
)

// Webhooks have no broker. While the consumer is stopped, the messages wait in the outbox.
func webhookTrials(p *page) trials {
	secret, keys := p.Take(`^export `), p.Block(`^openssl genpkey`)
	relay, receive := p.command(`relay .*'https://[^#]*'$`), p.command(`receive`)
	publish, consume := p.functions("publishToWebhook", "consumeWebhooks")
	allow, limits := p.Says("`(Allow: .*?)`"), p.Block(`^outbox pace`)

	try := func(relay, consumer program, setup ...string) func(*testing.T, *site) {
		return func(t *testing.T, s *site) {
			need.Program(t, "openssl")
			s.export(secret)
			s.env["LISTEN"] = freeport.Address(freeport.For(t))
			s.Serve(`127\.0\.0\.1:8082`, s.env["LISTEN"])
			// Here hooks.example has a private address, so it needs what the page says for one.
			s.Replace(`(hooks\.example/\w+)#`, "$1#allow=127.0.0.1&")
			s.Replace(`(hooks\.example/\w+)'`, "$1#allow=127.0.0.1'")
			s.Replace(`webhook\.Config\{`, "${0}"+allow+",")
			s.Replace(`"net/http"`, `$0; "net/netip"`)
			s.serveTLS(`hooks\.example`, s.env["LISTEN"])
			for _, line := range setup {
				s.outbox(s.shop).OK("", s.words(line)[1:]...)
			}
			s.survive(flow{relay: relay, consumer: consumer, refused: true})
		}
	}
	withKeys := func(relay, consumer program) func(*testing.T, *site) {
		return func(t *testing.T, s *site) {
			need.Program(t, "openssl")
			private, public, _ := strings.Cut(strings.TrimSpace(s.sh(strings.Join(keys, "\n"))), "\n")
			try(relay.with("OUTBOX_WEBHOOK_SECRETS="+private), consumer.with("OUTBOX_WEBHOOK_SECRETS="+public))(t, s)
		}
	}
	receiveByID := program{command: strings.TrimSuffix(receive.command, "'") + p.Says(`(#endpoint_id=\w+')`)}
	return trials{
		"command":     try(relay, receive),
		"Go":          try(publish, consume),
		"private":     try(p.command(`relay .*#allow=`), receive),
		"minimal":     try(p.command(`relay .*#minimal=`), receive),
		"limited":     try(relay, receive, limits...),
		"ed25519":     withKeys(relay, receive),
		"endpoint id": withKeys(p.command(`relay .*#endpoint_id=`), receiveByID),
	}
}
