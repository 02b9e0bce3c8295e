package kafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// pingTimeout is how long a broker may take to answer a ping.
	pingTimeout = 3 * time.Second
	// pingNextAfter is the longest that a ping waits for one broker before it also asks the next.
	pingNextAfter = 250 * time.Millisecond
)

// ping checks that any broker is reachable. The client's own Ping would spend all its time on a broker that is silent.
func ping(ctx context.Context, k *kgo.Client) error {
	_, err := findBroker(ctx, append(k.DiscoveredBrokers(), k.SeedBrokers()...))
	return err
}

// greet pings a new client's seeds, and leaves it only one that answers. Otherwise its first request
// could go to a silent one, and wait there for longer than a relay does.
func greet(ctx context.Context, k *kgo.Client) error {
	seeds := seedsOf(k)
	i, err := findBroker(ctx, k.SeedBrokers())
	if err != nil || len(seeds) == 1 {
		return err
	}
	return k.UpdateSeedBrokers(seeds[i])
}

// seedsOf returns the addresses that a client was created with.
func seedsOf(k *kgo.Client) []string {
	seeds, _ := k.OptValue(kgo.SeedBrokers).([]string)
	return seeds
}

// findBroker asks the brokers in random order, and returns the index of the first that answers.
func findBroker(ctx context.Context, brokers []*kgo.Broker) (int, error) {
	type answer struct {
		from int
		err  error
	}
	unasked, answers := rand.Perm(len(brokers)), make(chan answer, len(brokers))
	delay := min(pingNextAfter, pingTimeout/time.Duration(len(brokers)))
	failure := context.DeadlineExceeded
	for failed := 0; failed < len(brokers); {
		if len(unasked) > 0 {
			// This may outlast the search. Canceling it would close a connection that other requests use.
			go func(i int) { answers <- answer{i, pingBroker(ctx, brokers[i])} }(unasked[0])
			unasked = unasked[1:]
		}
		select {
		case a := <-answers:
			if a.err == nil {
				return a.from, nil
			}
			failed++
			// A refused login says most, and a timeout least.
			if !isLogin(failure) && !errors.Is(failure, io.EOF) && !errors.Is(a.err, context.DeadlineExceeded) {
				failure = a.err
			}
		case <-time.After(delay):
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	return 0, failure
}

// pingBroker checks that one broker answers. It tries twice, because the first try may use a closed connection.
func pingBroker(ctx context.Context, b *kgo.Broker) error {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	_, err := brokersRequest().RequestWith(ctx, b)
	if err != nil && ctx.Err() == nil {
		_, err = brokersRequest().RequestWith(ctx, b)
	}
	switch {
	case errors.Is(err, io.EOF):
		return fmt.Errorf("%w: a broker that closes the connection at once may want TLS, or another user or password", err)
	case isLogin(err):
		return fmt.Errorf("%w: %s", err, loginRemedy)
	}
	return err
}

// brokersRequest returns a request for the list of brokers.
func brokersRequest() *kmsg.MetadataRequest {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // a nil list would request all topics
	return request
}
