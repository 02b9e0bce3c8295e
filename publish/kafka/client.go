package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/publish/internal/waves"
)

// client wraps a Kafka client. Only one Publish call uses it at a time.
type client struct {
	options       []kgo.Opt
	transactional bool
	kafka         *kgo.Client // nil until needed
	// known holds the topics whose partitions the client has learned by publishing.
	known map[string]bool
	reads *reads
	// greeted is set once the client knows which of its seeds to ask.
	greeted bool
}

// reads counts the brokers' responses.
type reads struct{ n atomic.Int64 }

// OnBrokerRead is called before the client processes a response.
func (r *reads) OnBrokerRead(kgo.BrokerMetadata, int16, int, time.Duration, time.Duration, error) {
	r.n.Add(1)
}

// creating guards the options that clients share. kgo.NewClient writes to their list of codecs.
var creating sync.Mutex

func newClient(options ...kgo.Opt) (*kgo.Client, error) {
	creating.Lock()
	defer creating.Unlock()
	return kgo.NewClient(options...)
}

// connectionTo returns the options that publishers and sources share, for a comma-separated list of addresses.
func connectionTo(brokers string) ([]kgo.Opt, error) {
	if strings.Contains(brokers, "@") {
		return nil, errors.New("a broker's address has an @: write them as host:port,host:port, and pass credentials with kgo.SASL")
	}
	var seeds []string
	for b := range strings.SplitSeq(brokers, ",") {
		b = strings.TrimSpace(b)
		if b == "" {
			return nil, errors.New("a broker's address is empty: write them as host:port,host:port")
		}
		seeds = append(seeds, b)
	}
	return []kgo.Opt{
		kgo.SeedBrokers(seeds...),
		kgo.MetadataMinAge(250 * time.Millisecond),
		kgo.RetryBackoffFn(func(tries int) time.Duration { return min(time.Second, 50*time.Millisecond<<min(tries, 5)) }),
		kgo.DialTimeout(3 * time.Second),
		kgo.RequestTimeoutOverhead(5 * time.Second),
		kgo.DisableClientMetrics(),
	}, nil
}

func (c *client) open() error {
	if c.kafka != nil {
		return nil
	}
	r := new(reads)
	k, err := newClient(append(slices.Clip(c.options), kgo.WithHooks(r))...)
	if err != nil {
		return fmt.Errorf("kafka publisher: %w", err)
	}
	c.kafka = k
	c.known = make(map[string]bool)
	c.reads = r
	c.greeted = len(seedsOf(k)) == 1
	return nil
}

// greet calls [greet] if the client needs it. It fails as [client.wait] does.
func (c *client) greet(ctx context.Context, closed <-chan struct{}) error {
	if c.greeted {
		return nil
	}
	done := make(chan error, 1)
	go func(k *kgo.Client) { done <- greet(ctx, k) }(c.kafka)
	select {
	case <-closed:
		return waves.ErrClosed
	case err := <-done:
		switch {
		case ctx.Err() != nil:
			return errNoResponse
		case err != nil:
			return fmt.Errorf("%w: %w", errNoBroker, err)
		}
	}
	c.greeted = true
	return nil
}

// drop closes the client's connections and abandons unsent records.
func (c *client) drop() {
	if c.kafka != nil {
		go c.kafka.Close()
		c.kafka = nil
	}
}

// result is the outcome of a record.
type result struct {
	done bool
	err  error
}

func (r result) failed() bool { return r.err != nil }

var (
	errEarly      = errors.New("sent before the flush")
	errNoBroker   = errors.New("no broker answers")
	errNoResponse = errors.New("no acknowledgement")
)

// lookAfter is how often a send that is still waiting pings the brokers, to check that one is reachable.
const lookAfter = 300 * time.Millisecond

// send sends records, one batch per partition, and returns their outcomes. If it returns an error,
// some records may have no outcome and the client must not be used again.
func (c *client) send(ctx context.Context, closed <-chan struct{}, records []*kgo.Record) ([]result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex
	results := make([]result, len(records))
	left := len(records)
	all := make(chan struct{})

	// The client sends only when flushed, but a goroutine left from the previous flush can split a batch
	// in two. That breaks the order only if the first half fails while the second is still being built.
	// Counting the brokers' responses before and after the loop detects that case.
	before := c.reads.n.Load()
	for i, r := range records {
		c.kafka.Produce(ctx, r, func(_ *kgo.Record, err error) {
			mu.Lock()
			defer mu.Unlock()
			results[i] = result{true, err}
			left--
			if left == 0 {
				close(all)
			}
		})
	}
	if !c.transactional && c.reads.n.Load() != before { // a transaction is atomic anyway
		return make([]result, len(records)), errEarly
	}
	flushed := make(chan struct{})
	go func(k *kgo.Client) {
		defer close(flushed)
		_ = k.Flush(ctx)
	}(c.kafka)
	err := c.wait(ctx, closed, all)
	if err == nil {
		<-flushed // all records are done, so Flush returns at once
	}
	mu.Lock()
	defer mu.Unlock()
	return slices.Clone(results), err
}

func (c *client) wait(ctx context.Context, closed, all <-chan struct{}) error {
	look := time.NewTimer(lookAfter)
	defer look.Stop()
	gone := make(chan error, 1)
	for {
		select {
		case <-all:
			return nil
		case <-ctx.Done():
			return errNoResponse
		case <-closed:
			return waves.ErrClosed
		case err := <-gone:
			if err != nil {
				return fmt.Errorf("%w: %w", errNoBroker, err)
			}
			look.Reset(lookAfter)
		case <-look.C:
			go func(k *kgo.Client) { gone <- ping(ctx, k) }(c.kafka)
		}
	}
}
