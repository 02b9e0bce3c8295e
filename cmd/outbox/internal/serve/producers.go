package serve

import (
	"cmp"
	"fmt"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
)

// openProducers gives the receiver the producers of --producer. It connects to none, so any may be down.
func (r *receiving) openProducers() error {
	urls := r.Producers
	if url := r.p.Getenv("OUTBOX_PRODUCER"); len(urls) == 0 && url != "" {
		urls = []string{url}
	}
	for _, url := range urls {
		if err := r.openProducer(url); err != nil {
			return cli.Usage(fmt.Errorf("producer: %w", err))
		}
	}
	return nil
}

func (r *receiving) openProducer(url string) error {
	t, from, err := broker.ParseProducer(url)
	switch {
	case err != nil:
		return err
	case len(from.Topics) == 0:
		return cli.Usagef("option topics is missing: end the DSN with the topics that the consumer gets from it, as in #topics=orders,refunds")
	case t.DSN == r.Target.DSN && t.Schema == r.Target.Schema && t.Prefix == cmp.Or(r.Target.Prefix, outbox.DefaultPrefix):
		return cli.Usagef("it is the consumer's own outbox: name the outbox that sends the messages")
	}
	server, err := database.OpenServer(t.DSN)
	if err != nil {
		return err
	}
	if from.Outbox, err = server.Outbox(t); err != nil {
		_ = server.DB.Close() // it has no connection
		return err
	}
	r.Receive.Producers = append(r.Receive.Producers, from)
	return nil
}
