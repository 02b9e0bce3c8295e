package endtoend

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/testing/await"
)

// job is a business transaction. It changes one order, once for each id.
type job struct {
	Order     int
	IDs       []uuid.UUID
	RollsBack bool
	Poisons   map[uuid.UUID]poison
}

// changed is the payload of every message.
type changed struct {
	Order, Revision int
	Poison          poison `json:",omitempty"`
}

var orderChanged = outbox.Event[changed]{Type: "order.changed"}

func key(order int) string { return fmt.Sprintf("order-%d", order) }

// producer runs business transactions.
type producer struct {
	*outbox.Outbox
	topic  string
	broken string
	// beforeCommit is the last step of each transaction. It may be nil.
	beforeCommit func()
}

// runProducer is a producer process. It runs the jobs that its parent sends.
func runProducer(ctx context.Context, p *parent, s spec) error {
	o, err := s.outbox("")
	if err != nil {
		return err
	}
	defer o.DB().Close()
	shop := producer{Outbox: o, topic: s.Topic, beforeCommit: func() { p.dieIfTold(tellDie) }}
	p.say("ready", "", "")
	var writing sync.WaitGroup
	for range 2 {
		writing.Go(func() {
			for ctx.Err() == nil {
				select {
				case j := <-p.jobs:
					if err := shop.write(ctx, j); err != nil {
						panic(err)
					}
					p.say("wrote", j.IDs[0].String(), "")
				case <-ctx.Done():
				}
			}
		})
	}
	writing.Wait()
	return nil
}

var (
	errRollsBack = errors.New("this transaction was to roll back")
	errCommitted = errors.New("an earlier try has committed")
)

// write retries a transaction until it has its planned outcome.
func (p producer) write(ctx context.Context, j job) error {
	ctx, cancel := context.WithTimeout(ctx, await.Patience) // long enough for a server to restart
	defer cancel()
	for {
		err := p.change(ctx, j)
		if err == nil || errors.Is(err, errRollsBack) || errors.Is(err, errCommitted) {
			return nil
		}
		if !backoff.Sleep(ctx, retryPause) {
			return err
		}
	}
}

// change updates the order, journals the changes and enqueues the messages in one transaction.
func (p producer) change(ctx context.Context, j job) error {
	if p.broken == enqueuesOut {
		// A separate transaction is the bug that an outbox prevents.
		if err := p.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error { return p.enqueue(ctx, tx, j, 1) }); err != nil {
			return err
		}
	}
	return p.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		// This locks the order, so that its writers take turns.
		if _, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE orders SET revision = revision + %d WHERE id = %d", len(j.IDs), j.Order)); err != nil {
			return err
		}
		var last, journaled int
		query := fmt.Sprintf("SELECT revision, (SELECT count(*) FROM journal WHERE message_id = '%s') FROM orders WHERE id = %d", j.IDs[0], j.Order)
		if err := tx.QueryRowContext(ctx, query).Scan(&last, &journaled); err != nil {
			return err
		}
		if journaled > 0 {
			return errCommitted
		}
		first, rows := last-len(j.IDs)+1, make([]string, len(j.IDs))
		for i, id := range j.IDs {
			rows[i] = fmt.Sprintf("('%s', %d, %d)", id, j.Order, first+i)
		}
		if _, err := tx.ExecContext(ctx, "INSERT INTO journal (message_id, order_id, revision) VALUES "+strings.Join(rows, ", ")); err != nil {
			return err
		}
		if p.broken != enqueuesOut {
			if err := p.enqueue(ctx, tx, j, first); err != nil {
				return err
			}
		}
		if j.RollsBack {
			return errRollsBack
		}
		if p.beforeCommit != nil {
			p.beforeCommit()
		}
		return nil
	})
}

// enqueue writes the job's messages. Their revisions begin at first.
func (p producer) enqueue(ctx context.Context, tx *sql.Tx, j job, first int) error {
	messages := make([]outbox.Message, len(j.IDs))
	for i, id := range j.IDs {
		m, err := orderChanged.Message(key(j.Order), changed{j.Order, first + i, j.Poisons[id]})
		if err != nil {
			return err
		}
		m.ID, m.Topic, m.Revision = id, p.topic, int64(first+i)
		if j.Poisons[id] == badPayload {
			m.Payload = []byte(`{"Order":"one"}`)
		}
		messages[i] = m
	}
	_, err := p.Enqueue(ctx, tx, messages...)
	return err
}
