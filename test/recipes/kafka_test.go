package recipes

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

func kafkaTrials(p *page) trials {
	create, login := p.Take(`^kafka-topics\.sh `), p.Take(`^export `)
	relay, receive, binary := p.command(`relay .*sasl=`), p.command(`receive`), p.command(`relay .*base64_keys=`)
	publish, consume := p.functions("publishToKafka", "consumeFromKafka")

	// createTopic runs the class that kafka-topics.sh runs.
	createTopic := func(s *site, address, properties string) {
		s.Serve(`k\d:9092`, address)
		s.Replace(`(--replication-factor |min\.insync\.replicas=)\d+`, "${1}1")
		cmdtest.WriteFile(s.t, filepath.Join(s.dir, "admin.properties"), properties)
		s.run(s.command(kafkatest.Script(s.t), append([]string{"run", "org.apache.kafka.tools.TopicCommand"}, s.words(create)[1:]...)...))
	}
	try := func(relay, consumer program) func(*testing.T, *site) {
		return func(t *testing.T, s *site) {
			k := kafkatest.StartSecure(t)
			createTopic(s, k.TLSAddress, fmt.Sprintf(adminProperties, k.CA, kafkatest.Admin, kafkatest.Password))
			s.export(login)
			shop, password := s.env["OUTBOX_KAFKA_USER"], s.env["OUTBOX_KAFKA_PASSWORD"]
			s.env["KAFKA_USER"], s.env["KAFKA_PASSWORD"] = shop, password
			// Each user has only what the page's table of permissions lists.
			k.AddUser(t, shop, password, kadm.ScramSha512)
			k.Allow(t, shop, kadm.NewACLs().Topics("shop.orders"), kadm.ACLPatternLiteral, kadm.OpWrite)
			k.AddUser(t, "billing", password, kadm.ScramSha512)
			k.Allow(t, "billing", kadm.NewACLs().Topics("shop.orders").Groups("billing"), kadm.ACLPatternLiteral, kadm.OpRead)
			s.survive(flow{broker: k, relay: relay, consumer: consumer.with("OUTBOX_KAFKA_USER=billing", "KAFKA_USER=billing")})
		}
	}
	return trials{
		"command": try(relay, receive),
		"Go":      try(publish, consume),
		"binary keys": func(t *testing.T, s *site) { // this recipe has no login and no prefix
			k := kafkatest.Start(t)
			s.Replace(`shop\.orders`, "orders")
			s.Replace(`tls=true&sasl=[\w-]+`, "base64_keys=orders")
			createTopic(s, k.Address, "")
			s.survive(flow{broker: k, relay: binary, consumer: receive})
		},
	}
}

const adminProperties = `security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=%s
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;
`
