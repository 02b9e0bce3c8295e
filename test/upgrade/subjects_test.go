//go:build unix

package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/releases"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

// TestAddedSubject lets a NATS consumer gain a subject after an upgrade, a rollback, and a skip during a rollback.
func TestAddedSubject(t *testing.T) {
	level.Long(t, "builds released programs")
	current := releases.Build(t, releases.WorkingTree(t), "./cmd/outbox")
	for _, release := range releases.All() {
		if release.AtLeast("0.8.0") { // it stores positions without a ledger of subjects, and later releases store both
			t.Run(release.Version, func(t *testing.T) { addSubjects(t, releases.Build(t, release.Checkout(t), "./cmd/outbox"), current) })
		}
	}
}

func addSubjects(t *testing.T, released, current string) {
	url := natstest.New(t, natstest.Config{}).URL()
	stream, err := natstest.Connect(t, url).CreateStream(t.Context(), jetstream.StreamConfig{Name: "SHOP", Subjects: []string{"orders", "payments", "refunds"}})
	must(t, err)
	config := func() jetstream.ConsumerConfig {
		durable, err := stream.Consumer(t.Context(), "billing")
		must(t, err)
		return durable.CachedInfo().Config
	}
	idle := func(int) bool {
		durable, err := stream.Consumer(t.Context(), "billing")
		return err == nil && durable.CachedInfo().NumPending == 0 && durable.CachedInfo().NumAckPending == 0
	}
	c := newConsumer(t, broker{url, url + "?stream=SHOP&subjects=orders", idle}, released)
	subscribe := func(subjects ...string) {
		c.from = url + "?stream=SHOP&subjects=" + strings.Join(subjects, ",")
		changed := config()
		changed.FilterSubject, changed.FilterSubjects = "", subjects
		_, err := stream.UpdateConsumer(t.Context(), changed)
		must(t, err)
	}
	// enqueue leaves the message to the relay of the next receive.
	enqueue := func(topic, messageType string) {
		c.run(current, fmt.Sprintf(`{"topic":%q,"key":"k","type":%q}`, topic, messageType), "enqueue", "--dsn", c.producer, "--prefix", "outbox")
	}
	want := []string{"first"}
	receive := func(program string, more ...string) {
		t.Helper()
		want = append(want, more...)
		c.receive(program, slices.Clone(want)...)
	}

	enqueue("payments", "paid")
	enqueue("refunds", "skipped")
	receive(released, "second")
	receive(current, "upgraded")
	subscribe("orders", "payments")
	receive(current, "paid", "added")

	subscribe("orders")
	enqueue("payments", "missed")
	receive(released, "back")
	subscribe("orders", "payments")
	receive(current, "missed", "again")

	ahead := config()
	ahead.DeliverPolicy, ahead.OptStartSeq = jetstream.DeliverByStartSequencePolicy, 10
	must(t, stream.DeleteConsumer(t.Context(), "billing"))
	_, err = stream.CreateConsumer(t.Context(), ahead)
	must(t, err)
	c.run(released, "", "skip", "--all")
	enqueue("refunds", "refunded")
	receive(released, "skipping")
	subscribe("orders", "payments", "refunds")
	receive(current, "refunded", "last")
}
