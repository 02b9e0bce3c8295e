package conformance

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// message returns a message with the key's next revision and a random payload. An empty key
// means no key.
func (t *trial) message(key string) outbox.Message { return t.messageFrom(t.rand, key) }

// messageFrom is like message, for a goroutine that has its own random source.
func (t *trial) messageFrom(from *rand.Rand, key string) outbox.Message {
	payload := make([]byte, 16)
	for i := range payload {
		payload[i] = byte(from.Uint32())
	}
	m := outbox.Message{ID: t.newID(from), Topic: "conformance", Key: key, Type: "tried", ContentType: "application/octet-stream", Payload: payload}
	t.mu.Lock()
	defer t.mu.Unlock()
	if key != "" {
		t.revision[key]++
		m.Revision = t.revision[key]
	}
	return m
}

// newID returns a random message id. It mixes in the tables' name, so that two runs with the
// same seed have different ids.
func (t *trial) newID(from *rand.Rand) uuid.UUID {
	var id uuid.UUID
	h := fnv.New64a()
	_, _ = h.Write([]byte(t.tables.Prefix + t.tables.Schema))
	a, b := from.Uint64(), from.Uint64()^h.Sum64()
	for i := range 8 {
		id[i], id[8+i] = byte(a>>(8*i)), byte(b>>(8*i))
	}
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	return id
}

// delayed returns a message with a delay.
func (t *trial) delayed(key string, delay time.Duration) outbox.Message {
	m := t.message(key)
	m.Delay = delay
	return m
}

// messages returns n messages of a key.
func (t *trial) messages(key string, n int) []outbox.Message {
	return t.spread(n, func(int) string { return key })
}

// spread returns n messages. The ith one has the key key(i).
func (t *trial) spread(n int, key func(i int) string) []outbox.Message {
	all := make([]outbox.Message, n)
	for i := range all {
		all[i] = t.message(key(i))
	}
	return all
}

// mixed returns n messages of a topic. Every second message has no key, and the others each have their own key.
func (t *trial) mixed(topic string, n int) []outbox.Message {
	all := t.spread(n, func(i int) string { return []string{"", fmt.Sprint(topic, "-", t.rand.Uint64())}[i%2] })
	for i := range all {
		all[i].Topic = topic
	}
	return all
}

// inTurn returns a key function for spread that cycles through n keys.
func inTurn(n int) func(i int) string {
	return func(i int) string { return fmt.Sprint("key-", i%n) }
}

// write is a producer's open transaction. Its messages enter the history when it ends.
type write struct {
	t        *trial
	tx       *sql.Tx
	box      *outbox.Outbox
	messages []outbox.Message
}

// begin opens a producer's transaction.
func (t *trial) begin() *write { return t.beginOn(t.producer) }

// beginOn is begin on another pool.
func (t *trial) beginOn(box *outbox.Outbox) *write {
	return &write{t: t, tx: t.beginTx(box.DB()), box: box}
}

// beginTx opens a transaction, which is rolled back after the scenario if it is still open.
func (t *trial) beginTx(db *sql.DB) *sql.Tx {
	tx, err := db.BeginTx(t.ctx, nil)
	t.must(err, "begin a transaction")
	t.onCleanup(func() { _ = tx.Rollback() })
	return tx
}

// enqueue writes messages, and ends the scenario if that fails.
func (w *write) enqueue(messages ...outbox.Message) {
	w.messages = append(w.messages, messages...)
	_, err := w.box.Enqueue(w.t.ctx, w.tx, messages...)
	w.t.must(err, "enqueue %d messages", len(messages))
}

// commit commits the transaction, and ends the scenario if that fails.
func (w *write) commit() {
	err := w.tryCommit()
	w.t.must(err, "commit a producer's transaction")
}

// tryCommit commits; after an error the messages are in doubt.
func (w *write) tryCommit() error {
	err := w.tx.Commit()
	if err != nil {
		w.t.record(inDoubt, w.messages...)
		return err
	}
	w.t.record(committed, w.messages...)
	var keys []string
	for i := range w.messages {
		keys = append(keys, w.messages[i].Key)
	}
	w.box.WakeKeys(keys...)
	return nil
}

// rollBack rolls the transaction back, and ends the scenario if that fails.
func (w *write) rollBack() {
	err := w.tx.Rollback()
	w.t.record(rolledBack, w.messages...)
	w.t.must(err, "roll back a producer's transaction")
}

// record adds messages to the history.
func (t *trial) record(f fate, messages ...outbox.Message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range messages {
		m := &messages[i]
		t.wrote = append(t.wrote, written{
			ID: m.ID, Key: m.Key, Keyed: m.HasKey(), Revision: m.Revision, Content: sumOf(m), Fate: f,
		})
	}
}

// enqueue commits n messages of one key in one transaction and returns them.
func (t *trial) enqueue(key string, n int) []outbox.Message {
	messages := t.messages(key, n)
	t.enqueueAll(messages...)
	return messages
}

// enqueueAll commits the messages in one transaction.
func (t *trial) enqueueAll(messages ...outbox.Message) { t.enqueueOn(t.producer, messages...) }

// enqueueOn is enqueueAll on another pool.
func (t *trial) enqueueOn(box *outbox.Outbox, messages ...outbox.Message) {
	w := t.beginOn(box)
	w.enqueue(messages...)
	w.commit()
}

// enqueueUnrecorded commits messages without adding them to the history.
func (t *trial) enqueueUnrecorded(messages ...outbox.Message) {
	t.must(commitTo(t.ctx, t.box, messages...), "enqueue %d messages", len(messages))
}

// commitTo enqueues messages in a transaction of their own.
func commitTo(ctx context.Context, box *outbox.Outbox, messages ...outbox.Message) error {
	return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := box.Enqueue(ctx, tx, messages...)
		return err
	})
}

// tryEnqueue tries to commit messages, and puts them into the history if that works.
func (t *trial) tryEnqueue(box *outbox.Outbox, messages ...outbox.Message) error {
	err := commitTo(t.ctx, box, messages...)
	if err == nil {
		t.record(committed, messages...)
	}
	return err
}

// load describes what produce writes. Zero fields have small defaults.
type load struct {
	// messages is the total number of messages, keys the number of keys ("key-0" …), and perTx the
	// number of messages per transaction. If unkeyed is n > 0, every nth message has no key.
	messages, keys, perTx, unkeyed int
	// rollBack is the share of transactions that are rolled back.
	rollBack float64
	// topics are assigned to the keys round-robin. Default: conformance.
	topics []string
}

// produce writes a load, one transaction at a time. It picks keys at random, and writes each
// key's messages in the order of their revisions.
func (t *trial) produce(l load) {
	l.messages, l.keys, l.perTx = cmp.Or(l.messages, 100), cmp.Or(l.keys, 10), cmp.Or(l.perTx, 20)
	t.do("enqueued %d messages over %d keys", l.messages, l.keys)
	for done := 0; done < l.messages; {
		if t.ctx.Err() != nil {
			runtime.Goexit()
		}
		undone := make(map[string]int64)
		batch := make([]outbox.Message, 0, l.perTx)
		for len(batch) < min(l.perTx, l.messages-done) {
			key, n := "", t.rand.IntN(l.keys)
			if l.unkeyed == 0 || t.rand.IntN(l.unkeyed) > 0 {
				key = fmt.Sprintf("key-%d", n)
			}
			m := t.message(key)
			if len(l.topics) > 0 {
				m.Topic = l.topics[n%len(l.topics)]
			}
			if _, ok := undone[key]; !ok && key != "" {
				undone[key] = m.Revision - 1
			}
			batch = append(batch, m)
		}
		w := t.begin()
		w.enqueue(batch...)
		if t.rand.Float64() < l.rollBack {
			w.rollBack()
			t.mu.Lock()
			maps.Copy(t.revision, undone) // later messages reuse the rolled-back revisions
			t.mu.Unlock()
			continue
		}
		w.commit()
		done += len(batch)
	}
}

// keepProducing writes small transactions in the background, through any outage, until
// stop is called. stop returns how many were committed, refused and in doubt.
func (t *trial) keepProducing(keys, perTx int) (stop func() (committed, refused, doubtful int)) {
	// Let a running commit finish: an interrupted one may take effect later.
	ctx, cancel := context.WithCancel(t.ctx)
	running, halt := context.WithCancel(ctx)
	dice := scenario.Rand(t.target.Seed, "producer")
	db := t.as(&t.tables, Producer)
	var counts [3]int
	var producer sync.WaitGroup
	one := func() (fate, error) {
		messages := make([]outbox.Message, perTx)
		for i := range messages {
			messages[i] = t.messageFrom(dice, fmt.Sprintf("key-%d", dice.IntN(keys)))
		}
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return rolledBack, err
		}
		defer tx.Rollback() // after a commit it does nothing
		if _, err := t.box.Enqueue(ctx, tx, messages...); err != nil {
			t.record(rolledBack, messages...)
			return rolledBack, err
		}
		became := committed
		err = tx.Commit()
		if err != nil {
			became = inDoubt
		}
		t.record(became, messages...)
		return became, err
	}
	producer.Go(func() {
		for running.Err() == nil {
			became, err := one()
			counts[became]++
			if disturbs(t.target.Dialect, err) {
				t.disturb(err.Error())
			}
			delay := time.Millisecond
			if err != nil {
				delay = 20 * time.Millisecond // the server is down
			}
			backoff.Sleep(running, delay)
		}
	})
	end := func() {
		defer cancel()
		halt()
		defer time.AfterFunc(t.target.Patience, cancel).Stop() // the server may be unreachable
		producer.Wait()
	}
	t.onStop(end)
	return func() (int, int, int) {
		end()
		return counts[committed], counts[rolledBack], counts[inDoubt]
	}
}

// othersMayWrite reports whether a second transaction can write while one that has
// written is open. If not, the scenario has a gap, unless the engine declares a single writer.
func (t *trial) othersMayWrite() bool {
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	var err error
	m, done := t.message(""), make(chan struct{})
	go func() {
		defer close(done)
		tx, end, failed := dialect.Begin(ctx, t.target.Dialect, t.db, nil)
		err = failed
		if err == nil {
			_, err = t.box.Enqueue(ctx, tx, m)
			_ = end.Rollback()
		}
	}()
	if !t.returns(done, 100, 10*time.Millisecond) {
		cancel()
		<-done
	}
	if err == nil {
		return true
	}
	t.note("a second transaction could not write: %v", err)
	if !t.target.Dialect.Capabilities().SingleWriter {
		t.omit(gap("no two transactions wrote at once", "run again on an idle server, or set Capabilities.SingleWriter if the engine has one writer"))
	}
	return false
}
