package recipes

import (
	"context"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/testing/rabbittest"
)

func rabbitMQTrials(p *page) trials {
	login, relay, receive := p.Take(`^export `), p.command(`relay`), p.command(`receive`)
	publish, consume := p.functions("publishToRabbitMQ", "consumeFromRabbitMQ")
	exchange, vhost := p.Says("durable topic exchange `(\\w+)`"), p.Says("in the virtual host `(\\w+)`")
	url := p.Says(`"RABBITMQ_URL"\) // (\S+)`)

	try := func(relay, consumer program) func(*testing.T, *site) {
		return func(t *testing.T, s *site) {
			r := rabbittest.New(t, nil)
			s.serveTLS(`r\d:5671`, r.Address)
			s.export(login)
			shop, password := s.env["OUTBOX_RABBITMQ_USER"], s.env["OUTBOX_RABBITMQ_PASSWORD"]
			urlOf := func(user string) string {
				return "RABBITMQ_URL=" + strings.Replace(s.local(url), "user:password", user+":"+password, 1)
			}
			// Each user has only what the page's section on permissions lists.
			for _, args := range [][]string{
				{"add_vhost", vhost},
				{"set_permissions", "-p", vhost, rabbittest.User, ".*", ".*", ".*"},
				{"add_user", shop, password},
				{"set_permissions", "-p", vhost, shop, "", "^" + exchange + "$", ""},
				{"add_user", "billing", password},
				{"set_permissions", "-p", vhost, "billing", `^billing(\.outbox-readers)?$`, "^billing$", `^(billing(\.outbox-readers)?|` + exchange + ")$"},
			} {
				must(t, r.Control(t.Context(), args...))
			}
			admin := r.URL() + "/" + vhost
			must(t, onChannel(admin, func(ch *amqp.Channel) error {
				return ch.ExchangeDeclare(exchange, "topic", true, false, false, false, nil)
			}))
			s.survive(flow{
				broker: r, relay: relay.with(urlOf(shop)), consumer: consumer.with(urlOf("billing"), "OUTBOX_RABBITMQ_USER=billing"),
				subscribed: func(context.Context) error {
					return onChannel(admin, func(ch *amqp.Channel) error {
						_, err := ch.QueueDeclarePassive("billing", true, false, false, false, nil)
						return err
					})
				},
			})
		}
	}
	return trials{"command": try(relay, receive), "Go": try(publish, consume)}
}

// onChannel calls f with a channel of a new connection.
func onChannel(url string, f func(*amqp.Channel) error) error {
	conn, err := amqp.Dial(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	return f(ch)
}
