package recipes

import (
	"strings"
	"testing"
)

// snsImports are those of the page's Go, which does not print them.
const snsImports = `import (
	"context"

	"github.com/aws/aws-sdk-go-v2/config"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/sns"
	"github.com/outbox-suite/outbox/relay"
)
`

func snsTrials(p *page) trials {
	p.LeaveOut(`"Principal"`, "the emulator enforces no queue's policy")
	setup, relay, unwrap := p.Block(`^aws `), p.command(`relay`), p.command(`receive .*unwrap=`)
	publish := program{source: snsImports + p.Fenced(`func publishToSNS\(`), function: "publishToSNS"}
	relayPolicy := p.Fenced(`sns:Publish`)
	// The page sends its reader to SQS's page for the consumer, with another queue.
	sqs, queue := read(p.T, "sqs"), p.Says("that you subscribed, here `(.+?)`")
	receive, consumerPolicy := sqs.command(`receive`), sqs.Fenced(`sqs:ReceiveMessage`)
	receive.command = strings.ReplaceAll(receive.command, "shop-orders.fifo", queue)
	consumerPolicy = strings.ReplaceAll(consumerPolicy, "shop-orders.fifo", queue)

	try := func(relay, consumer program) func(*testing.T, *site) {
		return func(_ *testing.T, s *site) {
			a := startAmazon(s, setup)
			s.survive(flow{broker: a, relay: a.limit(relay, "sns", relayPolicy), consumer: a.limit(consumer, "sqs", consumerPolicy)})
		}
	}
	return trials{
		"command": try(relay, receive),
		"Go":      try(publish, receive),
		"envelopes": func(t *testing.T, s *site) {
			s.Replace(` --attributes RawMessageDelivery=true`, "")
			try(relay, unwrap)(t, s)
		},
	}
}
