// Package telemetry instruments a relay, its tables, a shop, a consumer and an inbox with OpenTelemetry.
//
//	t, err := telemetry.New(telemetry.Config{System: "kafka"})
//	...
//	r, err := relay.New(ob, publisher, relay.Config{Observer: t})
//	...
//	stop, err := telemetry.WatchTables(ob, telemetry.Config{})
//
// A consumer needs one call, [WatchConsumer].
//
// The package uses only the OpenTelemetry API. The program's providers decide where traces and
// metrics go and what they cost.
//
// # Traces
//
// If a message's headers carry a trace context (see [Config.Inject]), each publish
// attempt becomes a child of the span that enqueued it. Other messages get no span. A
// batch gets its own span, linked to and from those of its messages. The relay leaves
// the headers unchanged, so consumers' spans also join the producer's trace, and the
// relay's spans have kind client. Each attempt of a consumer's handler gets a span of kind
// consumer, in the producer's trace if there is one. If you trace your SQL driver, see [ChildSpansOnly].
//
// # Metrics
//
// Names and attributes follow the semantic conventions for messaging, which are still
// in development. Names they do not cover begin with outbox. A relay's counters start
// at 0.
//
//	messaging.client.sent.messages      attempts to publish, by error.type
//	messaging.client.operation.duration the publisher's calls
//	outbox.publish.latency              from enqueue to the broker's acknowledgement
//	outbox.relay.messages               outcomes: published, held, retry, dead, shelved, expired
//	outbox.relay.polls                  polls for lanes with work
//	outbox.relay.lanes                  lanes that the relay works on
//	outbox.relay.leases.lost            lanes that another relay took
//	outbox.relay.messages.unsettled     accepted, not recorded: published again
//	outbox.relay.messages.unarchived    published, but not kept in done
//	outbox.relay.messages.purged        removed from done after the retention
//	outbox.relay.wrong_hashes           attempts with a wrong key_hash from a producer
//	outbox.relay.breakers.open          open breakers, by destination and topic
//	outbox.relay.settle.duration        time to record outcomes
//	outbox.relay.database.errors        operations on the database that failed
//	outbox.messages                     messages in the tables, by state
//	outbox.undelivered.age              age of the oldest message by topic and state: ready, retry
//	outbox.oldest.age                   age of the oldest ready message or overdue retry
//	outbox.blocked.keys                 keys whose newer messages must wait
//	outbox.lanes                        lanes by state: held (a relay owns it), expired, free
//	outbox.pause.age                    age of each pause, by topic, type, destination and ends
//	outbox.pace.rate                    rate of each pace, by topic, type and destination
//	outbox.relays.unaware               relays that ignore pauses, paces and longest ages
//	outbox.inbox.messages               inbox outcomes
//
// An outbox that has enabled subscribers adds these, the first four by subscriber. One that is still awaited has an empty name:
//
//	outbox.subscriber.lag               age of the first message that it has not passed
//	outbox.subscriber.unread            messages of all topics that it has not passed
//	outbox.subscriber.last_read.age     time since its last report
//	outbox.subscriber.overrun           1 if the purge has deleted messages that it had not read
//	outbox.subscribers.max_lag          how long the purge waits for a subscriber
//	outbox.subscribers.unknown          1 while the subscribers cannot be read
//
// [WatchShop] adds these for each outbox:
//
//	outbox.relay.serving                1 while the shop serves it
//	outbox.relay.asleep                 1 while its database may sleep
//
// Receivers and consumers add these, by messaging.consumer.group.name:
//
//	outbox.receiver.messages            deliveries: stored, duplicate, undecodable, lost
//	outbox.receiver.losses              losses that no operator has acknowledged
//	outbox.receiver.waiting             messages still in the broker, if known
//	outbox.receiver.running             1 while a receiver with a source runs
//	outbox.receiver.failing             1 while its source or database fails
//	outbox.receiver.full                1 while it waits for a smaller backlog
//	outbox.consumer.messages            attempts: handled, duplicate, skipped, failed
//	messaging.process.duration          attempts, by error.type
//	outbox.consumer.handler.duration    attempts, by type, if that has a handler
//	outbox.consumer.lag                 from the producer's enqueue to the handler's commit
//
// The lag compares the clock of the producer's database with the consumer's own, and includes
// requested delays. A consumer's relay counts a handled message as published.
//
// error.type has a small set of values; see [relay.ErrorKind]. A metric's attributes never hold
// keys, ids or error texts, and hold only the topics in Config.Topics and those of pauses and paces.
//
// outbox.undelivered.age leaves out the retries that wait only for a pause, a pace or their tenant's turn, as
// `outbox health` does. It also leaves out the retries of a topic with a noisy tenant's backlog, until
// one that has failed is a minute old.
//
// Payloads and headers appear in neither traces nor metrics. Traces show a key's hash
// unless Config.Keys is set.
package telemetry

// Where to change what:
//
//	telemetry.go                 Config, and Inject
//	observer.go                  a relay's counters and histograms
//	tracing.go, children.go      its spans, and ChildSpansOnly
//	tables.go, controls.go       the gauges of the backlog, and of pauses and paces
//	subscribers.go               the gauges of the subscribers
//	consumer.go, receiver.go     a consumer's metrics and spans
//	inbox.go                     an inbox that counts its outcomes
//	shop.go, named.go            a shop's gauges, and the attribute that names each outbox
//	deploy/prometheus/rules.yml  the alerts
//	deploy/grafana/              the dashboard
