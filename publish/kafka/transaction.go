package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

// lanes holds the transactional clients, one per lane.
type lanes struct {
	most int // the limit on idle clients

	mu      sync.Mutex
	clients map[int]*laneClient
	uses    int64
}

// laneClient is a lane's producer. Its transactional id fences earlier producers.
type laneClient struct {
	client
	turn  chan struct{} // held by the current call
	epoch int64         // the lease epoch of the last call
	// calls counts the active and waiting calls. used is the value of lanes.uses when the last call ended.
	calls int
	used  int64
}

// transactional returns the options for a lane's client.
func (p *Publisher) transactional(lane int) []kgo.Opt {
	return append(slices.Clone(p.options), kgo.TransactionalID(p.transactionalID(lane)), kgo.TransactionTimeout(transactionTimeout))
}

func (p *Publisher) transactionalID(lane int) string {
	return p.cfg.TransactionalID + "-" + strconv.Itoa(lane)
}

var errLanes = errors.New("kafka publisher: a call with TransactionalID has messages of several lanes or leases: use a separate call for each")

// errTransaction is treated as a broker outage, unless an error from the broker is wrapped with it.
var errTransaction = errors.New("the transaction cannot be begun or committed")

// acquire returns the client for a call and a function that releases it.
func (p *Publisher) acquire(ctx context.Context, messages []relay.Message) (*client, func(), error) {
	if ctx.Err() != nil {
		return nil, nil, fmt.Errorf("kafka publisher: not sent: %w", context.Cause(ctx))
	}
	if p.cfg.TransactionalID != "" {
		return p.acquireLane(ctx, messages)
	}
	select {
	case k := <-p.clients:
		return k, func() { p.clients <- k }, nil
	case <-ctx.Done():
		return nil, nil, relay.Backpressure(fmt.Errorf("kafka publisher: no client is free: %w", context.Cause(ctx)))
	case <-p.closed:
		return nil, nil, waves.Closed("kafka publisher")
	}
}

func (p *Publisher) acquireLane(ctx context.Context, messages []relay.Message) (*client, func(), error) {
	lane, epoch := messages[0].Lane, messages[0].Epoch
	for i := range messages {
		if messages[i].Lane != lane || messages[i].Epoch != epoch {
			return nil, nil, errLanes
		}
	}
	passthrough.ReportLaneSession(ctx)
	l := &p.lanes
	l.mu.Lock()
	c := l.clients[lane]
	if c == nil {
		c = &laneClient{client: client{options: p.transactional(lane), transactional: true}, turn: make(chan struct{}, 1)}
		l.clients[lane] = c
	}
	c.calls++
	l.mu.Unlock()
	select {
	case c.turn <- struct{}{}:
	case <-ctx.Done():
		l.release(c)
		return nil, nil, relay.Backpressure(fmt.Errorf("kafka publisher: another call uses the lane's producer: %w", context.Cause(ctx)))
	case <-p.closed:
		l.release(c)
		return nil, nil, waves.Closed("kafka publisher")
	}
	// Consecutive epochs mean that no other relay held the lane in between.
	if epoch != c.epoch && epoch != c.epoch+1 {
		c.drop()
	}
	c.epoch = epoch
	return &c.client, func() {
		<-c.turn
		l.release(c)
	}, nil
}

// release ends a call, and drops the least recently used client if too many are idle.
func (l *lanes) release(c *laneClient) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.uses++
	c.calls, c.used = c.calls-1, l.uses
	if len(l.clients) <= l.most {
		return
	}
	oldest := -1
	for lane, c := range l.clients {
		if c.calls == 0 && (oldest < 0 || c.used < l.clients[oldest].used) {
			oldest = lane
		}
	}
	if oldest >= 0 {
		l.clients[oldest].drop()
		delete(l.clients, oldest)
	}
}

// close waits for active calls and drops all clients.
func (l *lanes) close() {
	l.mu.Lock()
	all := slices.Collect(maps.Values(l.clients))
	l.mu.Unlock()
	for _, c := range all {
		c.turn <- struct{}{}
		c.drop()
		<-c.turn
	}
}

// transact sends records in one transaction. If it fails, none is committed, and records that are not at fault
// stay unfinished. The client is then dropped, and the lane's next client aborts the transaction when it starts.
func (c *client) transact(ctx context.Context, closed <-chan struct{}, records []*kgo.Record) (results []result, why error) {
	defer func() {
		if why != nil || slices.ContainsFunc(results, result.failed) {
			c.drop()
		}
	}()
	undone := func(err error) []result {
		if err != nil {
			err = fmt.Errorf("%w: %w", errTransaction, err)
		}
		return slices.Repeat([]result{{err != nil, err}}, len(records))
	}
	err, why := c.do(ctx, closed, func(ctx context.Context, k *kgo.Client) error {
		if _, _, err := k.ProducerID(ctx); err != nil { // load the id here, where the wait can be canceled
			return err
		}
		return k.BeginTransaction()
	})
	if errors.Is(why, errNoResponse) {
		why = fmt.Errorf("the lane's last transaction may be unable to end, as when a topic lacks in-sync replicas: %w", why)
	}
	if err != nil || why != nil {
		return undone(err), why
	}
	results, why = c.send(ctx, closed, records)
	if why != nil || slices.ContainsFunc(results, result.failed) {
		for i := range results {
			results[i].done = results[i].failed()
		}
		return results, why
	}
	err, why = c.do(ctx, closed, commit)
	if err != nil || why != nil {
		return undone(err), why
	}
	return results, nil
}

// commit commits a transaction whose records are all acknowledged. It works around a race in franz-go 1.22.3:
// a record for a new topic may be acknowledged before the client has stored the topic's partitions. The client
// commits only the partitions it knows, and returns nil without committing if it knows none. So commit first
// aborts the (empty) buffer, which waits for the lock that the client holds while it stores the partitions.
func commit(ctx context.Context, k *kgo.Client) error {
	if err := k.AbortBufferedRecords(ctx); err != nil {
		return err
	}
	return k.EndTransaction(ctx, kgo.TryCommit)
}

// do calls f and returns its error as err. If ctx ends, the publisher closes or no broker answers
// before f returns, do abandons f and returns the reason as why.
func (c *client) do(ctx context.Context, closed <-chan struct{}, f func(context.Context, *kgo.Client) error) (err, why error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan struct{})
	var result error
	go func(k *kgo.Client) {
		defer close(done)
		result = f(ctx, k)
	}(c.kafka)
	if why := c.wait(ctx, closed, done); why != nil {
		return nil, why
	}
	return result, nil
}
