package clusters_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/mysql"
)

const mysqlFlags = "--skip-name-resolve --innodb-flush-method=nosync --innodb-use-native-aio=OFF"

// multiPrimary returns a cluster of MySQL or MariaDB in which every node accepts writes.
func multiPrimary(nodes []*node) *cluster {
	return &cluster{
		nodes: nodes, dialect: mysql.New(), open: mysql.Open,
		dsn:     func(i int) string { return fmt.Sprintf("mysql://root:%s@%s/test", password, nodes[i].host) },
		promote: func(*node) {},
		working: [...][]int{whole: {0, 1, 2}, cut: {1, 2}, recovered: {0, 1, 2}, killed: {0, 2}},
	}
}

// testAcrossNodes tests what nodes do not share: counters, open transactions and locks. catchUp is
// the DSN option that makes a transaction wait for other nodes' commits.
//
// A round returns an error only if the cluster refused a statement. The round is then repeated.
func testAcrossNodes(t *testing.T, c *cluster, catchUp string) {
	var boxes []*outbox.Outbox
	for i := range c.nodes {
		boxes = append(boxes, c.outbox(t, c.dsn(i)+"?"+catchUp))
	}
	reset := func(ctx context.Context) error {
		return boxes[0].InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
			for _, statement := range []string{"DELETE FROM outbox", "DELETE FROM outbox_parked", "UPDATE outbox_lane SET lease_until = UTC_TIMESTAMP()"} {
				if _, err := tx.ExecContext(ctx, statement); err != nil {
					return err
				}
			}
			return nil
		})
	}
	run := func(name string, rounds int, round func(context.Context, *testing.T, []*outbox.Outbox) error) {
		t.Run(name, func(t *testing.T) {
			for range rounds {
				eventually(t, func(ctx context.Context) error {
					if err := reset(ctx); err != nil {
						return err
					}
					return round(ctx, t, boxes)
				})
			}
		})
	}
	run("KeyInTurn", 1, keyInTurn)
	run("Floor", 1, floor)
	run("DiscardDuringHold", 20, discardDuringHold)
	eventually(t, reset)
}

// Producers that take turns keep a key's order, even if they share no row.
func keyInTurn(ctx context.Context, t *testing.T, boxes []*outbox.Outbox) error {
	for i := range 30 {
		if err := enqueue(ctx, boxes[i%len(boxes)], nil, 3*i, 3*i+1, 3*i+2); err != nil {
			return err
		}
	}
	rows, err := ready(ctx, boxes[0])
	for i, row := range rows {
		if string(row.Payload) != fmt.Sprint(i) {
			t.Fatalf("position %[2]d of the key holds message %[1]s, want message %[2]d", row.Payload, i)
		}
	}
	return err
}

// A rollback advances only its own node's counter. No floor may follow that counter,
// because other nodes still hand out lower seqs.
func floor(ctx context.Context, t *testing.T, boxes []*outbox.Outbox) error {
	if err := enqueue(ctx, boxes[0], errIntended, make([]int, 20)...); !errors.Is(err, errIntended) {
		return err
	}
	sweeper, _ := dialect.As[dialect.Sweeper](boxes[0].Store())
	h, err := sweeper.Horizon(ctx, boxes[0].DB(), dialect.Floors{})
	if err != nil {
		return err
	}
	if err := enqueue(ctx, boxes[1], nil, 0); err != nil {
		return err
	}
	rows, err := ready(ctx, boxes[0])
	if err == nil && rows[0].Seq <= h.Newest {
		t.Fatalf("the floor may rise to %d, but a later message got seq %d", h.Newest, rows[0].Seq)
	}
	return err
}

// An operator discards a dead message while a relay on another node parks the key's next message as
// held. That message must not stay held, since nothing would ever release it.
func discardDuringHold(ctx context.Context, t *testing.T, boxes []*outbox.Outbox) error {
	operator, store, db := boxes[0], boxes[1].Store(), boxes[1].DB()
	if err := enqueue(ctx, operator, nil, 0, 1); err != nil {
		return err
	}
	rows, err := ready(ctx, boxes[1])
	if err != nil {
		return err
	}
	lease := dialect.Lease{Lane: rows[0].Lane, Owner: "relay"}
	if lease.Epoch, _, err = store.Claim(ctx, db, lease.Lane, lease.Owner, patience); err != nil {
		return err
	}
	settle := func(s dialect.Settlement) error {
		if ok, err := store.Settle(ctx, db, lease, patience, s); ok || err != nil {
			return err
		}
		return errors.New("the relay has no lease")
	}
	dead := dialect.Failure{Ref: rows[0].Ref(), Attempts: 1, Dead: true, Blocking: true}
	if err := settle(dialect.Settlement{Failed: []dialect.Failure{dead}}); err != nil {
		return err
	}
	// Either call may fail with a conflict.
	var both sync.WaitGroup
	both.Go(func() { _, _ = operator.Discard(ctx, outbox.Filter{All: true}, 0) })
	both.Go(func() { _ = settle(dialect.Settlement{Hold: []dialect.Ref{rows[1].Ref()}}) })
	both.Wait()
	s, err := operator.Stats(ctx)
	if err == nil && s.Held > 0 && s.Dead == 0 {
		t.Fatal("a message is held, but nothing blocks its key")
	}
	return err
}

// enqueue writes numbered messages of one key. A non-nil result rolls them back.
func enqueue(ctx context.Context, box *outbox.Outbox, result error, numbers ...int) error {
	var messages []outbox.Message
	for _, n := range numbers {
		messages = append(messages, outbox.Message{Topic: "numbers", Type: "counted", Key: "key", Payload: fmt.Append(nil, n)})
	}
	return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := box.Enqueue(ctx, tx, messages...); err != nil {
			return err
		}
		return result
	})
}

// ready returns that key's messages as a relay reads them.
func ready(ctx context.Context, box *outbox.Outbox) ([]dialect.Row, error) {
	var lane int
	if err := box.DB().QueryRowContext(ctx, "SELECT lane FROM outbox LIMIT 1").Scan(&lane); err != nil {
		return nil, err
	}
	return box.Store().Ready(ctx, box.DB(), lane, 0, dialect.Limit{Rows: 100, Bytes: 1 << 20})
}
