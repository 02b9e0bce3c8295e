package redis_test

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/relay"
)

// This publisher keeps about a million entries per stream. No server runs here, so a relay
// would wait.
func Example() {
	p, err := redis.Connect(&goredis.Options{Addr: "127.0.0.1:1"}, redis.Config{
		Source: "/shop",
		Stream: func(topic string) string { return "shop:" + topic },
		MaxLen: 1_000_000,
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer p.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	errs := p.Publish(ctx, []relay.Message{{Message: outbox.Message{ID: uuid.New(), Topic: "orders", Key: "42", Type: "order.placed"}}})
	fmt.Println("unavailable:", relay.IsUnavailable(errs[0]))
	// Output:
	// unavailable: true
}

// Give the source to a consumer as consumer.Config.Source, or to a receiver's Run.
func ExampleNewSource() {
	source, err := redis.NewSource(&goredis.Options{Addr: "127.0.0.1:6379"}, redis.SourceConfig{Streams: []string{"shop:orders", "shop:refunds"}})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(source)
	// Output:
	// Redis streams shop:orders,shop:refunds at 127.0.0.1:6379
}
