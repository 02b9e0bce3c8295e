package relay_test

import (
	"context"
	"fmt"
	"log"
	"sync/atomic"

	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/router"
	"github.com/outbox-suite/outbox/relay"
)

// Middleware counts the attempts. A relay still finds the router's destinations.
func ExampleWrap() {
	publisher, err := router.New(router.Route{Pattern: "payments", Name: "bank", Publisher: new(outboxtest.Publisher)})
	if err != nil {
		log.Fatal(err)
	}

	var attempts atomic.Int64
	counted := relay.Wrap(publisher, func(ctx context.Context, messages []relay.Message, next relay.Publisher) []error {
		attempts.Add(int64(len(messages)))
		return next.Publish(ctx, messages)
	})

	var m relay.Message
	m.Topic = "payments"
	counted.Publish(context.Background(), []relay.Message{m})
	destinations, _ := relay.As[relay.Destinations](counted)
	fmt.Println(attempts.Load(), "to", destinations.Destination(m.Topic))
	// Output: 1 to bank
}
