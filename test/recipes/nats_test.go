package recipes

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/test/internal/natstest"
)

func natsTrials(p *page) trials {
	add, login := p.Take(`^nats stream add `), p.Take(`^export `)
	relay, receive := p.command(`relay`), p.command(`receive`).with("OUTBOX_NATS_USER=billing")
	publish, consume := p.functions("publishToNATS", "consumeFromNATS")
	relaySubjects := append(p.Quotes(`A relay publishes to(.*)`), "orders")
	var consumerSubjects []string
	for _, line := range p.Block(`^\$JS\.`) {
		consumerSubjects = append(consumerSubjects, strings.Fields(line)[0])
	}

	try := func(relay, consumer program) func(*testing.T, *site) {
		return func(t *testing.T, s *site) {
			s.export(login)
			password := s.env["OUTBOX_NATS_PASSWORD"]
			s.env["NATS_PASSWORD"] = password
			user := func(name string, subjects []string) string {
				return fmt.Sprintf(`{user: %s, password: %s, permissions: {subscribe: "_INBOX.>", publish: ["%s"]}}`+"\n",
					name, password, strings.Join(subjects, `", "`))
			}
			server := natstest.New(t, natstest.Config{Users: user("orders", relaySubjects) + user("billing", consumerSubjects)})
			s.Serve(`n\d:4222`, server.Address)
			s.Replace(` --replicas \d+`, "") // as the page says for a single server
			_, err := natstest.Connect(t, server.Address).CreateStream(t.Context(), streamOf(s, add))
			must(t, err)
			s.survive(flow{broker: server, relay: relay, consumer: consumer})
		}
	}
	return trials{"command": try(relay, receive), "Go": try(publish, consume)}
}

// streamOf translates the command nats stream add.
func streamOf(s *site, add string) (c jetstream.StreamConfig) {
	var flags flag.FlagSet
	subjects := flags.String("subjects", "", "")
	flags.Func("storage", "", func(v string) error { return c.Storage.UnmarshalJSON([]byte(strconv.Quote(v))) })
	flags.Func("discard", "", func(v string) error { return c.Discard.UnmarshalJSON([]byte(strconv.Quote(v))) })
	flags.DurationVar(&c.MaxAge, "max-age", 0, "")
	flags.DurationVar(&c.Duplicates, "dupe-window", 0, "")
	flags.Bool("defaults", false, "")
	c.Name = s.parse(add, 4, &flags)[3]
	c.Subjects = strings.Split(*subjects, ",")
	return c
}
