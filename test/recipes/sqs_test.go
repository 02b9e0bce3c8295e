package recipes

import "testing"

func sqsTrials(p *page) trials {
	setup := p.Block(`^aws `)
	relay, receive, plain := p.command(`relay [^&]*$`), p.command(`receive`), p.command(`relay .*plain_body=`)
	publish, consume := p.functions("publishToSQS", "consumeFromSQS")
	relayPolicy, consumerPolicy := p.Fenced(`sqs:SendMessage`), p.Fenced(`sqs:ReceiveMessage`)
	receivePlain := program{command: receive.command + " " + p.Says("reads such messages with `(.+?)`")}

	try := func(relay, consumer program) func(*testing.T, *site) {
		return func(_ *testing.T, s *site) {
			a := startAmazon(s, setup)
			s.survive(flow{broker: a, relay: a.limit(relay, "sqs", relayPolicy), consumer: a.limit(consumer, "sqs", consumerPolicy)})
		}
	}
	return trials{
		"command":    try(relay, receive),
		"Go":         try(publish, consume),
		"plain body": try(plain, receivePlain),
	}
}
