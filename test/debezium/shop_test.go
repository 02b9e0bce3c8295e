package debezium

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// The load goes to the first topic. The second has each kind of character that Kafka allows.
const orders, samples = "orders", "Any.topic_2-b"

// raisedLimit is a size of records that every message fits.
const raisedLimit = "2000000"

// A shop is the page's database "shop", with a broker and a worker of its own.
type shop struct {
	engine
	t       *testing.T
	page    page
	version string
	name    string // replaces the page's names for the database, the user, the slot and the publication
	db      *sql.DB
	box     *outbox.Outbox
	shell   *cmdtest.Shell
	relay   *cmdtest.Running // the publishing relay or the housekeeper
	broker  string
	kafka   *kgo.Client
	records map[uuid.UUID][]*kgo.Record
	worker  *worker
	config  map[string]string
	hurry   atomic.Bool // the test waits for the producers
}

// newShop follows the page up to the connector's creation.
func newShop(t *testing.T, e engine, server *containers.Server) *shop {
	s := &shop{
		engine: e, t: t, page: readPage(t), version: server.Version,
		name: "debezium_" + strings.ToLower(rand.Text()[:8]), records: map[uuid.UUID][]*kgo.Record{},
	}
	admin := s.connect(server.DSN)
	t.Cleanup(func() { s.insist(admin, e.drop...) })
	s.exec(admin, "CREATE DATABASE shop")
	dsn := dsns.WithDatabase(server.DSN, s.name)
	s.db, s.shell = s.connect(dsn), cmdtest.With(t, map[string]string{"OUTBOX_DSN": dsn})
	s.shell.OK("", "migrate")
	var err error
	s.box, err = outbox.New(s.db, e.dialect(), outbox.Config{})
	ok(t, err)

	section, password, session := s.page.section(e.title), rand.Text(), s.connect(dsn)
	session.SetMaxOpenConns(1)
	for statement := range strings.SplitSeq(strings.TrimSuffix(section.block("sql"), ";\n"), ";\n") {
		s.exec(session, strings.Replace(statement, "change me", password, 1))
	}

	s.broker = kafkatest.Start(t).Address
	s.kafka, err = kgo.NewClient(kgo.SeedBrokers(s.broker))
	ok(t, err)
	t.Cleanup(s.kafka.Close)
	for _, topic := range []string{orders, samples, s.page.says("__debezium-heartbeat.outbox")} {
		ok(t, kafkatest.CreateTopic(t.Context(), s.kafka, topic, 3, map[string]string{s.page.says("max.message.bytes"): raisedLimit}))
	}
	s.kafka.AddConsumeTopics(orders, samples)
	s.worker = startWorker(t, s.broker, plugin(t, e.name), s.page.section("Kafka Connect").block("properties"))

	addresses := strings.NewReplacer("kafka:9092", s.broker, "/etc/kafka/secrets.properties", cmdtest.File(t, "debezium="+password))
	s.config = map[string]string{}
	for name, value := range s.page.config(e.title) {
		s.config[s.rename(name)] = addresses.Replace(s.rename(value))
	}
	s.config["database.hostname"], s.config["database.port"] = dsns.Parse(dsn).Hostname(), dsns.Parse(dsn).Port()
	return s
}

// names matches the page's names that must be unique on a shared server, but not Java's packages or a secret's name.
var names = regexp.MustCompile(`(^| )debezium\b|\b(?:shop|outbox_debezium)\b`)

func (s *shop) rename(text string) string { return names.ReplaceAllString(text, "${1}"+s.name) }

func (s *shop) connect(dsn string) *sql.DB {
	db, err := s.open(dsn)
	ok(s.t, err)
	s.t.Cleanup(func() { _ = db.Close() })
	return db
}

func (s *shop) exec(db *sql.DB, statement string) {
	s.t.Helper()
	_, err := db.ExecContext(s.t.Context(), s.rename(statement))
	ok(s.t, err)
}

// insist repeats each statement until it succeeds: the server takes a moment to see that the connector is gone.
func (s *shop) insist(db *sql.DB, statements ...string) {
	s.t.Helper()
	for _, statement := range statements {
		await.NoError(s.t, statement, func(ctx context.Context) error {
			_, err := db.ExecContext(ctx, s.rename(statement))
			return err
		})
	}
}

func (s *shop) count(query string) (n int) {
	s.t.Helper()
	ok(s.t, s.db.QueryRowContext(s.t.Context(), query).Scan(&n))
	return n
}

// enqueue commits the messages and returns their ids.
func (s *shop) enqueue(messages ...outbox.Message) (ids []uuid.UUID) {
	s.t.Helper()
	ok(s.t, s.box.InTx(s.t.Context(), nil, func(ctx context.Context, tx *sql.Tx) (err error) {
		ids, err = s.box.Enqueue(ctx, tx, messages...)
		return err
	}))
	return ids
}

// await waits until done reports true. It gives up if the connector or the consumer fails.
func (s *shop) await(what string, done func() bool) {
	s.t.Helper()
	polls := 0
	await.True(s.t, what, func() bool {
		if polls++; polls%50 == 0 {
			if state, trace := s.worker.task(s.t.Context()); state == "FAILED" {
				s.t.Fatalf("the connector failed before %s: %s", what, trace)
			}
			s.checkNoneDead()
		}
		return done()
	})
}

// read returns the records of a message that have arrived so far.
func (s *shop) read(id uuid.UUID) []*kgo.Record {
	for record := range s.kafka.PollFetches(nil).RecordsAll() { //nolint:staticcheck // without a context, it does not wait
		id, err := uuid.Parse(header(record, "ce_id"))
		ok(s.t, err)
		s.records[id] = append(s.records[id], record)
	}
	return s.records[id]
}

// record waits for a message's first record that carries a number of replays, from the connector or else the relay.
func (s *shop) record(id uuid.UUID, replay int, fromConnector bool) (found *kgo.Record) {
	s.t.Helper()
	s.await(fmt.Sprintf("replay %d of message %s", replay, id), func() bool {
		for _, r := range s.read(id) {
			if byConnector(r) == fromConnector && decode(s.t, r).Replay == replay {
				found = r
				return true
			}
		}
		return false
	})
	return found
}

func byConnector(r *kgo.Record) bool { return header(r, "id") != "" }

func header(r *kgo.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}
