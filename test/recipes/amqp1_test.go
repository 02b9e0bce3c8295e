package recipes

import (
	"encoding/xml"
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/rabbittest"
	"github.com/outbox-suite/outbox/test/internal/artemistest"
)

// AMQP 1.0 has no consumer, so testdata/reader.go stands in for one.
func amqp1Trials(p *page) trials {
	p.LeaveOut(`servicebus`, "Service Bus cannot run here")
	p.LeaveOut(`^az role `, "it needs Azure")
	login, toArtemis, toRabbitMQ := p.Take(`^export `), p.command(`relay .*artemis`), p.command(`relay .*rabbit`)
	publish := program{source: p.Fenced(`func publishToArtemis\(`), function: "publishToArtemis"}
	queue, security := p.Says("durable anycast queue `(.+?)`"), p.Block(`^<security-setting`)
	permit := p.Take(`^rabbitmqctl `)
	_, source, _ := strings.Cut(cmdtest.ReadFile(p.T, "testdata/reader.go"), "package main")
	reader := program{source: source, function: "readQueue"}

	onArtemis := func(relay program) func(*testing.T, *site) {
		return func(t *testing.T, s *site) {
			a := artemistest.Start(t, securityRoles(t, security)...)
			must(t, a.CreateQueue(t.Context(), queue, queue, "ANYCAST"))
			s.serveTLS(`artemis:5671`, a.Address)
			s.Replace(`=secret`, "="+artemistest.Password)
			s.export(login)
			s.env["AMQP_PASSWORD"] = artemistest.Password
			url := "amqp://" + artemistest.User + ":" + artemistest.Password + "@" + a.Address
			s.survive(flow{broker: a, relay: relay, consumer: reader.with("READER_URL="+url, "READER_QUEUE="+queue)})
		}
	}
	return trials{
		"command": onArtemis(toArtemis),
		"Go":      onArtemis(publish),
		"RabbitMQ": func(t *testing.T, s *site) {
			r := rabbittest.New(t, nil)
			s.Serve(`rabbit:5672`, r.Address)
			s.export(login)
			must(t, r.Control(t.Context(), "add_user", s.env["OUTBOX_AMQP1_USER"], s.env["OUTBOX_AMQP1_PASSWORD"]))
			must(t, r.Control(t.Context(), s.words(permit)[1:]...))
			must(t, onChannel(r.URL(), func(ch *amqp.Channel) error {
				must(t, ch.ExchangeDeclare("shop", "topic", true, false, false, false, nil))
				_, err := ch.QueueDeclare("billing", true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
				must(t, err)
				return ch.QueueBind("billing", "orders", "shop", false, nil)
			}))
			s.survive(flow{broker: r, relay: toRabbitMQ, consumer: reader.with("READER_URL="+r.URL(), "READER_QUEUE=/queues/billing")})
		},
	}
}

// securityRoles translates a security-setting of broker.xml into broker properties.
// The setting replaces those with a wider match, so the reader needs its right again.
func securityRoles(t *testing.T, lines []string) []string {
	var setting struct {
		Match       string `xml:"match,attr"`
		Permissions []struct {
			Type  string `xml:"type,attr"`
			Roles string `xml:"roles,attr"`
		} `xml:"permission"`
	}
	must(t, xml.Unmarshal([]byte(strings.Join(lines, "")), &setting))
	properties := []string{fmt.Sprintf("securityRoles.%q.all.consume=true", setting.Match)}
	for _, p := range setting.Permissions {
		for role := range strings.SplitSeq(p.Roles, ",") {
			properties = append(properties, fmt.Sprintf("securityRoles.%q.%s.%s=true", setting.Match, role, p.Type))
		}
	}
	return properties
}
