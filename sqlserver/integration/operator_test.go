package integration_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestRequeueEachKind(t *testing.T) { onEach(t, func(_ *testing.T, f *fixture) { f.requeues() }) }

func TestRevisions(t *testing.T) { onEach(t, func(_ *testing.T, f *fixture) { f.revisions() }) }
func TestViews(t *testing.T)     { onEach(t, func(_ *testing.T, f *fixture) { f.views() }) }

// requeues brings back a dead message that was ready, and one that never was.
func (f *fixture) requeues() {
	first := storetest.Message("first", storetest.Key(0))
	twin := first
	twin.Topic, twin.Delay = "twin", time.Nanosecond
	f.Insert(first, twin, storetest.Message("second", storetest.Key(0)))
	lease := f.Claim(1, "me")
	_, _, err := f.Store.Surface(f.Context(), f.DB, lease, 9)
	f.OK(err)
	f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref("first"), Attempts: 1, Dead: true}}})
	f.Park(lease, false, "second")
	f.Is("requeued", f.Requeue(dialect.Filter{States: []string{dialect.Dead}}, 9), 2)
	f.Is("parked", f.Parked(), []string{"first:retry*", "second:held", "twin:scheduled"})
	f.Is("paused", f.Due(dialect.Limit{Rows: 9, Paused: []string{"first"}}), "[]")
}

// revisions numbers two messages and records a consumer's progress.
func (f *fixture) revisions() {
	ctx, reviser, key := f.Context(), f.Store.(dialect.Reviser), storetest.Key(0)
	at := dialect.Revision{Key: key, KeyHash: dialect.KeyHash(key), Number: 1}
	tx := f.Begin()
	_, err := reviser.Revise(ctx, tx, []dialect.Message{storetest.Message("a", key), storetest.Message("b", key)},
		[]dialect.Run{{Key: key, KeyHash: at.KeyHash, Messages: []int{0, 1}}})
	f.OK(err)
	f.Is("last revision", fmt.Sprint(reviser.LastRevision(ctx, tx, at)), "2 <nil>")
	f.Is("advance", fmt.Sprint(reviser.Advance(ctx, tx, "me", at)), "0 <nil>")
	f.Is("advance again", fmt.Sprint(reviser.Advance(ctx, tx, "me", at)), "1 <nil>")
	f.OK(tx.Commit())
	f.Is("progress", fmt.Sprint(reviser.Progress(ctx, f.DB, "me", at)), "1 <nil>")
	f.Is("revisions", f.List(`SELECT revision FROM {ready} ORDER BY seq`), []int{1, 2})
}

// views follows one id through the three tables, and writes the audit.
func (f *fixture) views() {
	ctx, lease, m := f.Context(), f.Claim(1, "me"), storetest.Message("m", "")
	content := func(payload bool) string {
		c, found, err := f.Store.(dialect.ContentViewer).ViewContent(ctx, f.DB, m.ID, payload)
		f.OK(err)
		return fmt.Sprintf("%t %s %s %d %s", found, c.ContentType, c.Headers, c.Size, c.Payload)
	}
	f.Is("unknown id", content(true), "false   0 ")
	for _, place := range []string{"done 1", "done 2", "dead 1", "dead 2", "ready."} {
		m.Payload = []byte(place)
		f.Insert(m)
		switch place[:4] {
		case "done":
			f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs("m")})
		case "dead":
			f.Park(lease, true, "m")
		}
		f.Is("content", content(true), "true application/json {} 6 "+place)
	}
	f.Is("without payload", content(false), "true application/json {} 6 ")
	f.Is("purgeable", fmt.Sprint(f.Store.Purgeable(ctx, f.DB, 0, 9)), "2 <nil>")

	viewer := f.Store.(dialect.Viewer)
	rows, err := viewer.ViewMessage(ctx, f.DB, m.ID)
	f.OK(err)
	done, err := viewer.ViewDone(ctx, f.DB, 9)
	f.OK(err)
	states, err := viewer.ViewLanes(ctx, f.DB)
	f.OK(err)
	f.Is("rows, done, lanes", []int{len(rows), len(done), len(states)}, []int{5, 2, lanes})
	f.Is("reasons", fmt.Sprint(viewer.ViewReasons(ctx, f.DB, 1)), "[{dead m no}] <nil>")

	f.audit()
	list, err := f.Store.(dialect.Auditor).Audit(ctx, f.DB, math.MaxInt64, 9)
	f.OK(err)
	f.Is("actions", len(list), 1)
	f.Is("changed", list[0].Changed, 7)
}

// audit writes both rows of an action. The first has NULLs.
func (f *fixture) audit() {
	e := dialect.AuditEntry{ID: uuid.New(), Who: "me", Action: "purge", Changed: 7}
	for _, e.Ended = range []bool{false, true} {
		f.OK(f.Store.(dialect.Auditor).WriteAudit(f.Context(), f.DB, e))
	}
}
