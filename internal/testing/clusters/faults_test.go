package clusters_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
)

// testFaults runs a relay and a producer on each node, cuts one node off, and later kills
// another. Each fault hits a relay between a publish and its settle. All producers write
// the same keys. In the end, exactly the committed messages were published, in order.
func testFaults(t *testing.T, c *cluster) {
	var h history
	var resting atomic.Bool
	var relays, producers sync.WaitGroup
	defer relays.Wait()
	defer producers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var clients []*client
	for i := range c.nodes {
		cl := &client{box: c.outbox(t, c.dsn(i)), history: &h, resting: &resting}
		clients = append(clients, cl)
		relays.Go(func() { cl.relay(ctx) })
		producers.Go(func() { cl.produce(ctx) })
	}
	began := time.Now()
	reach := func(stage int) {
		t.Helper()
		for _, cl := range clients {
			cl.commits.Store(0)
			cl.publishes.Store(0)
		}
		for _, i := range c.working[stage] {
			eventually(t, func(context.Context) error {
				cl := clients[i]
				if commits, publishes := cl.commits.Load(), cl.publishes.Load(); commits < 2*accounts || publishes == 0 {
					return fmt.Errorf("node %d made %d commits and %d publishes; last error: %v", i, commits, publishes, cl.lastError.Load())
				}
				return nil
			})
		}
		committed := h.committed.list()
		eventually(t, func(context.Context) error {
			if late := without(committed, h.published.list()); len(late) > 0 {
				return fmt.Errorf("committed but not published: %v", late)
			}
			return nil
		})
		t.Logf("stage %d passed after %v and %d commits", stage, time.Since(began).Round(time.Second), len(committed))
	}

	reach(whole)
	clients[0].duringPublish(t, c.nodes[0].cutOff)
	c.promote(c.nodes[1])
	reach(cut)
	resting.Store(true) // otherwise a slow node might never catch up
	c.recover(c.nodes[0])
	resting.Store(false)
	reach(recovered)
	clients[1].duringPublish(t, c.nodes[1].kill)
	c.promote(c.nodes[2])
	reach(killed)

	// A cancelled commit could still take effect, so let the producers finish.
	for _, cl := range clients {
		cl.finish.Store(true)
	}
	producers.Wait()
	survivor := clients[2].box
	var stored []entry
	eventually(t, func(ctx context.Context) (err error) {
		// This write succeeds only after the node has applied every producer's commit.
		if _, err := survivor.DB().ExecContext(ctx, "UPDATE account SET version = version + 1"); err != nil {
			return err
		}
		if stored, err = entries(ctx, survivor); err != nil {
			return err
		}
		return empty(ctx, survivor)
	})
	if lost := without(h.committed.list(), stored); len(lost) > 0 {
		t.Errorf("the cluster lost commits: %v", lost)
	}
	published := h.published.list()
	if extra := without(published, stored); len(extra) > 0 {
		t.Errorf("published but not committed: %v", extra)
	}
	slices.SortStableFunc(published, func(a, b entry) int { return a.account - b.account })
	if !slices.Equal(published, stored) {
		t.Errorf("the messages were first published, by key, as\n%v\nwant the committed order\n%v", published, stored)
	}
}

// entries returns what the cluster has committed, by key and in order.
func entries(ctx context.Context, box *outbox.Outbox) (list []entry, err error) {
	rows, err := box.DB().QueryContext(ctx, "SELECT id, account, version FROM entry ORDER BY account, version")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var e entry
		if err := rows.Scan(&e.id, &e.account, &e.version); err != nil {
			return nil, err
		}
		list = append(list, e)
	}
	return list, rows.Err()
}

// empty returns an error while any message waits.
func empty(ctx context.Context, box *outbox.Outbox) error {
	s, err := box.Stats(ctx)
	if err == nil && s.Ready+s.Retry+s.Held+s.Dead > 0 {
		return fmt.Errorf("messages wait: %+v", s)
	}
	return err
}

func without(list, others []entry) []entry {
	return slices.DeleteFunc(slices.Clone(list), func(e entry) bool { return slices.Contains(others, e) })
}
