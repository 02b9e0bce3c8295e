package sqlite_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func (e *env) surface(lease dialect.Lease, limit int) int {
	e.Helper()
	moved, ok, err := e.store.Surface(e.ctx, e.db, lease, limit)
	e.must(err)
	if !ok {
		e.Fatal("Surface reported a lost lease, want the lease held")
	}
	return moved
}

func TestSurface(t *testing.T) {
	e := fresh(t, 1)
	began := e.now()
	var messages []dialect.Message
	for i, delay := range []time.Duration{30 * time.Minute, 10 * time.Minute, 20 * time.Minute, 48 * time.Hour} {
		m := e.message("k")
		m.Delay, m.Revision, m.Replay = delay, int64(i), i
		messages = append(messages, m)
	}
	e.insert(messages...)
	lease := e.claim(0)
	e.equal(e.surface(lease, 10), 0, "none is due")
	e.due() // makes all scheduled rows due
	e.exec(`UPDATE {parked} SET created_at = created_at - 3600000000`)
	e.insert(e.message("k")) // this message is ready before the others surface
	e.equal(e.surface(lease, 2), 2, "limited")
	e.equal(e.surface(lease, 2), 1, "the rest")
	e.equal(e.surface(lease, 2), 0, "none is left")
	rows := e.ready(0)
	e.equal(payloads(rows), []string{"k/5", "k/2", "k/3", "k/1"}, "in the order they became due")
	e.equal(seqs(rows), []int64{1, 2, 3, 4}, "new seqs")
	messages[1].Delay = 0
	e.equal(rows[1].Message, messages[1], "content")
	e.aged(rows[0].CreatedAt.Sub(rows[1].CreatedAt), time.Hour, began, "the time between their creation")
	e.aged(rows[1].Age, 0, began, "age")
	e.equal(e.parkedRows(), []string{"k/4 scheduled - 0"}, "left")

	// The order also holds within one batch.
	for _, delay := range []time.Duration{3, 1, 2} {
		m := e.message("k")
		m.Delay = delay * time.Hour
		e.insert(m)
	}
	e.due()
	e.equal(e.surface(lease, 10), 4, "all")
	e.equal(payloads(e.ready(0))[4:], []string{"k/7", "k/8", "k/6", "k/4"}, "in the order they became due")
}

// Only one of two dead rows with the same id can be scheduled again.
func TestSurfaceTwin(t *testing.T) {
	e := fresh(t, 1)
	m, lease := e.message("k"), e.claim(0)
	e.insert(m)
	m.Delay = time.Hour
	for range 2 {
		e.insert(m)
		e.due()
		e.equal(e.surface(lease, 10), 0, "moved")
	}
	e.settle(lease, dialect.Settlement{Published: storetest.RefsOf(e.ready(0))})
	e.equal([]int{e.requeue(all, 10), e.requeue(all, 10)}, []int{1, 0}, "requeued by two calls")
	e.equal(e.surface(lease, 10), 1, "moved")
	e.equal(e.parkedRows(), []string{"k/1 dead - 0"}, "the other row")
}
