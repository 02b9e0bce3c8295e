package watermill

import (
	"os"
	"regexp"
	"sync/atomic"
	"testing"

	wsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/components/forwarder"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
)

// The guide's query counts the messages that a forwarder has yet to publish.
func TestForwarderBacklog(t *testing.T) {
	db := dbtest.New(t, "postgres", optin.Servers(t, "postgres")[0].DSN)
	guide, err := os.ReadFile("../../docs/switch/watermill.md")
	check(t, err)
	query := regexp.MustCompile("(?s)```sql(.*?)```").FindStringSubmatch(string(guide))[1]
	backlog := func() (n int) {
		check(t, db.QueryRowContext(t.Context(), query).Scan(&n))
		return n
	}

	pool := wsql.BeginnerFromStdSQL(db.DB)
	schema := wsql.DefaultPostgreSQLSchema{}
	subscriber, err := wsql.NewSubscriber(pool, wsql.SubscriberConfig{SchemaAdapter: schema, OffsetsAdapter: wsql.DefaultPostgreSQLOffsetsAdapter{}}, quiet)
	check(t, err)
	check(t, subscriber.SubscribeInitialize("forwarder_topic"))
	table, err := wsql.NewPublisher(pool, wsql.PublisherConfig{SchemaAdapter: schema}, quiet)
	check(t, err)
	publisher := forwarder.NewPublisher(table, forwarder.PublisherConfig{})
	send := func(payment int) {
		sendWithWatermill(t, publisher, payment)
		if got := backlog(); got != len(orders) {
			t.Fatalf("payment %d: the backlog is %d, want %d", payment, got, len(orders))
		}
	}

	send(1)
	var forwarded atomic.Int64
	f, err := forwarder.NewForwarder(subscriber, observer(func(*message.Message) { forwarded.Add(1) }), quiet, forwarder.Config{})
	check(t, err)
	start(t, f.Run)
	await.True(t, "an empty backlog", func() bool { return backlog() == 0 })
	if got := int(forwarded.Load()); got < len(orders) {
		t.Errorf("the backlog is empty after %d of %d messages", got, len(orders))
	}
	check(t, f.Close())
	send(2)
}
