package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/freeport"
)

// A pipeline carries messages from PostgreSQL to Kafka, in a process of its own.
type pipeline interface {
	// Send commits messages in one transaction.
	Send(ctx context.Context, messages ...outbox.Message) error
	// start begins to publish, and returns the process that does so.
	start(ctx context.Context) (*process, error)
	// stop ends publishing. The next start goes on from there.
	stop(ctx context.Context) error
}

type pipelineOpener func(context.Context, *kafkaTrial) (pipeline, error)

// The first contender is the one that the tables compare with.
var kafkaContenders = []contender[pipelineOpener]{
	{"debezium", openDebezium(10 * time.Millisecond), false},
	{"debezium-1ms", openDebezium(time.Millisecond), true},
	{"debezium-default", openDebezium(0), false},
	{"ours", openTuned(), false},
	{"ours-default", openCommand(), false},
	{"ours-10ms", openTuned("--poll-min=10ms"), true},
	{"ours-tail", openTuned("--tail"), true},
	{"ours-notify", openTuned("--listen"), true},
}

var kafkaMeasures = []measure[*kafkaTrial]{
	{name: "drain", run: (*kafkaTrial).drain, ratios: 3, columns: []string{"messages/s", "CPU, µs", "peak, MB", "relay, µs", "database, µs", "broker, µs"}},
	{name: "steady", run: (*kafkaTrial).steady, ratios: 3, columns: []string{"median, ms", "p99, ms", "CPU, µs", "relay, µs", "database, µs", "broker, µs", "sent/s"}},
	{name: "outage", run: (*kafkaTrial).outage, columns: outageColumns},
}

// A site holds the servers and programs that all rounds share, so that they stay warm.
type site struct {
	dir        string
	address    string // the broker's
	controller string // the address of its controller
	broker     *process
	command    string  // the path of our command, once it is built
	connect    *worker // nil until a contender needs it
}

// runKafka prints a table for each of the measures with Kafka that the session names.
func runKafka(ctx context.Context, flags *session) (err error) {
	all, err := choose(kafkaContenders, flags.only)
	if err != nil {
		return fmt.Errorf("contenders with Kafka: %w", err)
	}
	chosen, err := choose(kafkaMeasures, cmp.Or(flags.which, "drain,steady"))
	if err != nil {
		return err
	}
	if err := checkLogical(ctx, flags.dsn); err != nil {
		return err
	}
	s := new(site)
	defer func() { err = errors.Join(err, s.close()) }()
	if err := s.startBroker(ctx); err != nil {
		return err
	}
	if err := warmUp(ctx, flags, flags.workload, kafkaMeasures[0], all, s.try); err != nil {
		return err
	}
	for _, m := range chosen {
		if err := compete(ctx, flags, m, all, s.try); err != nil {
			return err
		}
	}
	return nil
}

// warmUp lets each side drain one backlog. A JVM needs that many messages to compile its code.
func warmUp[T, O any](ctx context.Context, flags *session, w workload, drain measure[T], field []contender[O],
	try func(context.Context, *database, workload, measure[T], O) ([]float64, error),
) error {
	warm := make(map[string]bool)
	for _, c := range field {
		if side, _, _ := strings.Cut(c.name, "-"); !warm[side] {
			if _, err := flags.inDatabase(ctx, func(db *database) ([]float64, error) {
				return try(ctx, db, w, drain, c.open)
			}); err != nil {
				return fmt.Errorf("warm-up of %s: %w", c.name, err)
			}
			warm[side] = true
		}
	}
	return nil
}

// checkLogical fails unless the server can stream its log.
func checkLogical(ctx context.Context, dsn string) error {
	db, err := postgresEngine.open(dsn)
	if err != nil {
		return err
	}
	defer db.Close() //nolint:errcheck // it has only read
	var level string
	if err := db.QueryRowContext(ctx, "SHOW wal_level").Scan(&level); err != nil {
		return err
	}
	if level != "logical" {
		return fmt.Errorf("the server's wal_level is %s: set it to logical, and restart the server", level)
	}
	return nil
}

// startBroker creates the site's folder, and starts a broker in it.
func (s *site) startBroker(ctx context.Context) (err error) {
	if s.dir, err = os.MkdirTemp("", "outbox_peers_"); err != nil {
		return err
	}
	port, err := freeport.Reserve(ctx)
	if err != nil {
		return err
	}
	controller, err := freeport.Reserve(ctx)
	if err != nil {
		return err
	}
	s.address = freeport.Address(port)
	s.controller = freeport.Address(controller)
	if err := s.launchBroker(); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.address))
	if err != nil {
		return err
	}
	defer client.Close()
	return s.broker.until(ctx, client.Ping)
}

// launchBroker starts the broker's process, with the addresses and data of any earlier one.
func (s *site) launchBroker() (err error) {
	s.broker, err = launch([]string{"KAFKA_OPTS=-Xms1G -Xmx1G " + kafkaOptions}, kafkaScript, "serve", s.dir+"/kafka",
		fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s", s.address, s.controller),
		"controller.quorum.voters=1@"+s.controller, "log.segment.delete.delay.ms=0")
	return err
}

func (s *site) close() error {
	if s.connect != nil {
		s.connect.kill()
	}
	if s.broker != nil {
		s.broker.kill()
	}
	return os.RemoveAll(s.dir)
}

// The command runs in its own folder, from which it finds the rest of the repository.
const (
	root        = "../.."
	kafkaScript = root + "/.ci/kafka/kafka"
)

// kafkaOptions are the JVM options of Kafka's own start scripts.
const kafkaOptions = "-server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent -XX:MaxInlineLevel=15"
