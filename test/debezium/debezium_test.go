package debezium

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

func TestMain(m *testing.M) { os.Exit(optin.Main(m)) }

// TestPage follows docs/deliver/debezium.md while producers commit and our consumer applies their messages.
func TestPage(t *testing.T) {
	kafkatest.Script(t) // it may skip the test
	ok(t, cmdtest.Build(t.TempDir()))
	for _, e := range engines {
		t.Run(e.name, func(t *testing.T) {
			for _, server := range optin.Servers(t, e.name) {
				t.Run(server.Version, func(t *testing.T) { follow(newShop(t, e, server)) })
			}
		})
	}
}

func follow(s *shop) {
	handled := s.consume()
	s.startConnector() // on a new outbox, with nothing in the table or the log
	s.record(s.enqueue(outbox.Message{Topic: samples, Type: sampled.Type})[0], 0, true)
	s.await("the housekeeper", func() bool { return s.count("SELECT count(*) FROM outbox") == 0 })
	s.checkIdle()
	s.switchToRelay()

	stop := s.produce()
	old, delayed := s.enqueue(sampleMessages()...), s.delay()
	for _, id := range old {
		s.record(id, 0, false)
	}
	s.checkEffects("the relay's start")

	s.switchToDebezium(old)
	s.checkEffects("the switch to Debezium")
	s.checkLikeRelay(old, 1) // from the snapshot
	s.replay(old)
	s.checkLikeRelay(old, 2) // from the log
	s.checkHandled(handled)
	s.checkDelay(true, delayed, s.delay())

	s.shell.OK("", "migrate")
	s.shell.OK("", "migrate", "--prefix", "other", "--partition-done", "day") // the MySQL connector parses all DDL in the log
	s.shell.Says(0, "replay --topic "+orders+" --limit 100", "100")
	s.checkEffects("a migration and a replay")

	s.checkRefusal()
	s.checkEffects("a refused record and a restart of the connector")

	ok(s.t, s.worker.Kill(s.t.Context()))
	s.awaitHousekeeper()
	ok(s.t, s.worker.Start(s.t.Context()))
	s.checkEffects("a kill of the worker")

	// The connector lags, so the housekeeper removes messages that are not in Kafka yet.
	s.worker.call("PUT /connectors/outbox/pause", nil, nil)
	s.awaitTask("PAUSED")
	s.awaitHousekeeper()
	delayed = s.delay()
	s.switchToRelay()
	s.checkDelay(false, delayed)
	s.checkEffects("the switch to the relay")

	stop()
	s.checkSteps("the producers' end")
	same(s.t, "effects", s.count("SELECT count(*) FROM effects"), s.committed())
	s.checkNoneDead()
}

func (s *shop) startRelay() {
	s.relay = s.shell.Go("relay", "--publish", "kafka://"+s.broker, "--retention", "72h")
}

func (s *shop) stopRelay() {
	s.t.Helper()
	if result := s.relay.Stop(); result.Code != 0 {
		s.t.Fatal(result)
	}
}

// switchToDebezium takes the page's steps. While nothing publishes, it replays messages and lets a backlog grow.
func (s *shop) switchToDebezium(replays []uuid.UUID) {
	const parked = "SELECT count(*) FROM outbox_parked WHERE state <> 'scheduled'"
	for s.stopRelay(); s.count(parked) > 0; s.stopRelay() {
		s.startRelay()
		s.await("the end of the retries", func() bool { return s.count(parked) == 0 })
	}
	s.replay(replays)
	s.flow()
	// PostgreSQL stores rows wherever it has room. An update brings that disorder about at once.
	s.exec(s.db, "UPDATE outbox SET lane = lane WHERE seq % 2 = 0")
	s.startConnector()
	s.awaitHousekeeper()
}

// startConnector takes the page's last steps to Debezium.
func (s *shop) startConnector() {
	s.worker.call(s.page.says("PUT /connectors/outbox/config"), s.config, nil)
	s.awaitOffset(position{})
	housekeeper := s.page.section("The housekeeper").find(`\n    outbox (.*)`)
	s.relay = s.shell.Go(strings.Fields(housekeeper + " " + s.page.says("--take-over kafka"))...)
}

// switchToRelay takes the page's steps. A paused connector resumes after the second.
func (s *shop) switchToRelay() {
	s.stopRelay()
	end := s.end(s)
	twice := s.enqueue(outbox.Message{Topic: samples, Type: sampled.Type})[0] // it also moves the offset of an idle outbox
	s.worker.call("PUT /connectors/outbox/resume", nil, nil)
	s.awaitOffset(end)
	s.record(twice, 0, true)
	s.worker.call(s.page.says("PUT /connectors/outbox/stop"), nil, nil)
	s.startRelay()
	s.record(twice, 0, false)
	s.worker.call(s.page.says("DELETE /connectors/outbox/offsets"), nil, nil)
	s.worker.call(s.page.says("DELETE /connectors/outbox"), nil, nil)
	s.forget(s)
}

// awaitOffset waits until the connector has stored an offset that lies after its snapshot, and not before p.
func (s *shop) awaitOffset(p position) {
	s.t.Helper()
	s.await(fmt.Sprintf("an offset from %+v on", p), func() bool { return s.stored(p) })
}

func (s *shop) stored(p position) bool {
	var all struct{ Offsets []struct{ Offset position } }
	s.worker.call(s.page.says("GET /connectors/outbox/offsets"), nil, &all)
	return len(all.Offsets) == 1 && all.Offsets[0].Offset.Snapshot == nil && all.Offsets[0].Offset.reached(p)
}

// awaitTask waits for a state of the connector's task, and returns the task's error.
func (s *shop) awaitTask(want string) (trace string) {
	s.t.Helper()
	await.True(s.t, "the state "+want, func() bool {
		var state string
		state, trace = s.worker.task(s.t.Context())
		return state == want
	})
	return trace
}

// awaitHousekeeper waits until the housekeeper has removed a good many new messages, and all before them.
func (s *shop) awaitHousekeeper() {
	s.t.Helper()
	s.flow()
	last := s.count("SELECT coalesce(max(seq), 0) FROM outbox")
	s.await("the housekeeper", func() bool { return s.count(fmt.Sprint("SELECT count(*) FROM outbox WHERE seq <= ", last)) == 0 })
}

// replay replays messages as soon as they are done.
func (s *shop) replay(ids []uuid.UUID) {
	s.t.Helper()
	for _, id := range ids {
		s.await("a replay", func() bool {
			n, err := s.box.Replay(s.t.Context(), outbox.Filter{IDs: []uuid.UUID{id}}, 0)
			ok(s.t, err)
			return n == 1
		})
	}
}

// sampleMessages returns a message for each form that a column can take.
func sampleMessages() []outbox.Message {
	var everyByte []byte
	for b := range 256 {
		everyByte = append(everyByte, byte(b))
	}
	zeros := uuid.New()
	clear(zeros[12:])
	all := []outbox.Message{
		{Key: "é 日本 😀\\\"", Payload: everyByte, ContentType: "application/octet-stream", Revision: 1 << 40, Headers: map[string]string{"traceparent": "00-1", "X-Tenant": `"é\`}},
		{Payload: []byte(`{"key": "none"}`)},
		{EmptyKey: true, Payload: []byte(`{"key": "empty"}`)},
		{Key: "no payload"},
		{Key: "empty payload", Payload: []byte{}},
		{Key: "blank payload", Payload: []byte(" ")},
		{Key: "large payload", Payload: bytes.Repeat(everyByte, 2000)},
		{Key: "007", ID: zeros},
	}
	for i := range all {
		all[i].Topic, all[i].Type = samples, sampled.Type
		if all[i].ContentType == "" {
			all[i].ContentType = "application/json"
		}
	}
	return all
}

func decode(t *testing.T, r *kgo.Record) relay.Message {
	t.Helper()
	m, err := kafka.Decode(r)
	ok(t, err)
	return m
}

// same compares two values. Nil and empty differ.
func same(t *testing.T, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\n got %.3000s\nwant %.3000s", what, fmt.Sprintf("%#v", got), fmt.Sprintf("%#v", want))
	}
}

// checkLikeRelay compares the connector's records of a replay with those that the relay published.
func (s *shop) checkLikeRelay(ids []uuid.UUID, replay int) {
	for i, id := range ids {
		what := fmt.Sprintf("replay %d of sample %d", replay, i)
		theirs, ours := s.record(id, replay, true), s.record(id, 0, false)
		same(s.t, what+": topic, key and value", []any{theirs.Topic, theirs.Key, theirs.Value}, []any{ours.Topic, ours.Key, ours.Value})
		same(s.t, what+": header id", header(theirs, "id"), id.String())
		if ours.Key != nil {
			same(s.t, what+": partition", theirs.Partition, ours.Partition)
		}
		got, want := decode(s.t, theirs), decode(s.t, ours)
		same(s.t, what, got.Message, want.Message)
		same(s.t, what+": lane and time", []any{got.Lane, got.CreatedAt}, []any{want.Lane, want.CreatedAt})
		if got.Seq <= want.Seq {
			s.t.Errorf("%s has sequence %d, want more than %d", what, got.Seq, want.Seq)
		}
	}
}

// checkHandled checks that the consumer's handler gets new messages as they were enqueued.
func (s *shop) checkHandled(handled *sync.Map) {
	messages := sampleMessages()
	for i, id := range s.enqueue(messages...) {
		var got outbox.Message
		s.await("a handled sample", func() bool {
			m, found := handled.Load(id)
			got, _ = m.(outbox.Message)
			return found
		})
		want := messages[i]
		want.ID, want.Headers = id, map[string]string{
			"origin": s.config["transforms.source.value.literal"], "origintime": decode(s.t, s.record(id, 0, true)).CreatedAt.Format(time.RFC3339Nano),
		}
		maps.Copy(want.Headers, messages[i].Headers)
		want.Headers["originroute"] = want.Topic
		want.Headers["originvia"] = got.Headers["originvia"]
		same(s.t, fmt.Sprint("handled sample ", i), got, want)
		if slices.ContainsFunc(s.read(id), func(r *kgo.Record) bool { return !byConnector(r) }) {
			s.t.Error("the housekeeper has published a message")
		}
	}
}

// checkIdle checks that the connector lets go of the log while only other tables change.
func (s *shop) checkIdle() {
	s.exec(s.db, "CREATE TABLE others (n int)")
	s.exec(s.db, "INSERT INTO others VALUES (1)")
	end := s.end(s)
	s.await("the connector to pass other tables' changes", func() bool {
		s.exec(s.db, "UPDATE others SET n = n + 1")
		return s.passed(s, end)
	})
}

// delay enqueues a message that is due in an hour.
func (s *shop) delay() uuid.UUID {
	return s.enqueue(outbox.Message{Topic: samples, Key: "delayed", Type: sampled.Type, Delay: time.Hour})[0]
}

// checkDelay checks that delayed messages wait, and then follow a newer one of their key.
func (s *shop) checkDelay(fromConnector bool, delayed ...uuid.UUID) {
	newer := s.record(s.enqueue(outbox.Message{Topic: samples, Key: "delayed", Type: sampled.Type})[0], 0, fromConnector)
	for _, id := range delayed {
		same(s.t, "records before the delay ends", len(s.read(id)), 0)
	}
	s.exec(s.db, "UPDATE outbox_parked SET available_at = created_at WHERE state = 'scheduled'")
	for _, id := range delayed {
		s.checkFollows(s.record(id, 0, fromConnector), newer)
	}
}

func (s *shop) checkFollows(second, first *kgo.Record) {
	s.t.Helper()
	if second.Partition != first.Partition || second.Offset < first.Offset {
		s.t.Errorf("the records of key %q are out of order", first.Key)
	}
}

// checkRefusal checks that a payload which the outbox accepts stops the connector, and that the page's remedy keeps the order.
func (s *shop) checkRefusal() {
	small := outbox.Message{Topic: samples, Key: "refused", Type: sampled.Type}
	large := small
	large.Payload = make([]byte, 1<<20)
	ids := s.enqueue(large, small)
	if trace := s.awaitTask("FAILED"); !strings.Contains(trace, "RecordTooLargeException") {
		s.t.Fatalf("the connector failed for another reason than the record's size: %s", trace)
	}
	s.config[s.page.says("producer.override.max.request.size")] = raisedLimit
	s.worker.call("PUT /connectors/outbox/config", s.config, nil)
	s.worker.call(s.page.says("POST /connectors/outbox/restart?includeTasks=true"), nil, nil)
	s.awaitTask("RUNNING")
	s.checkFollows(s.record(ids[1], 0, true), s.record(ids[0], 0, true))
}
