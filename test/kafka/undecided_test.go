package kafka_test

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cutovertest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// awaitUndecided runs an instance until it warns.
func (t *trial) awaitUndecided() {
	t.Helper()
	in := t.start()
	in.Until(t, "a warning", in.Warned.Load)
	in.Stop()
}

func secondCutover(parent *trial) {
	cutovertest.Run(parent.T, parent.r.newGroup)
}

func newDatabaseFindsGroup(parent *trial) {
	cutovertest.RunNewDatabase(parent.T, "offsets=map[0:2]", parent.r.newGroup)
}

func (r reader) newGroup(t *testing.T) cutovertest.Group {
	t.Helper()
	own := newTrial(t, r)
	return cutovertest.Group{
		Name: own.topic, Topic: own.topic,
		Source: func() receive.Source { return own.r.source(t, own.topic) },
		Send:   func(n int) { own.send(n, n+1) },
		Pass:   func(n int) { own.commit(int64(n), "another program") },
		Delete: func() { must(t, kafkatest.DeleteGroup(t.Context(), own.k, own.topic)) },
	}
}

// The waiting partition keeps the other program's offset, so that program can go on. A reset to the position ends the wait.
func onlyOnePartitionWaits(t *trial) {
	t.send(0, 2)
	t.readTo(2)
	t.send(2, 5)
	t.commit(4, "")
	t.grow(10, 12)
	in := t.start()
	t.sink.Await(t, 4)
	in.Stop()
	t.stored("0 1 10 11")
	if offset, mark := t.committed(); offset != 4 || mark != "" {
		t.Errorf("the group has the offset %d and the mark %q, want 4 and none", offset, mark)
	}
	t.commit(2, "")
	t.readTo(5)
	t.stored("0 1 10 11 2 3 4")
	t.lost()
}
