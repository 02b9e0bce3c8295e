package citus_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// An entry is the payload of a message: the Nth change of an account.
type entry struct {
	Account string
	N       int
}

// A broker keeps one log for the relays of all processes.
type broker struct {
	down atomic.Bool
	mu   sync.Mutex
	log  []entry
}

// A brokerRequest appends entries, or reads the log from an offset.
type brokerRequest struct {
	Append []entry
	From   int
}

func (b *broker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request brokerRequest
	err := json.NewDecoder(r.Body).Decode(&request)
	if err != nil || b.down.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.log = append(b.log, request.Append...)
	var read []entry
	if request.Append == nil {
		read = b.log[request.From:]
	}
	_ = json.NewEncoder(w).Encode(read) // the client may have been killed
}

// arrived returns the numbers of an account's entries, in the order of their first arrival.
func (b *broker) arrived(account string) (numbers []int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range b.log {
		if e.Account == account && !slices.Contains(numbers, e.N) {
			numbers = append(numbers, e.N)
		}
	}
	return numbers
}

// A brokerURL is the publisher and the source of a broker.
type brokerURL string

func (u brokerURL) String() string { return "the test's broker" }

func (u brokerURL) call(ctx context.Context, request brokerRequest) (read []entry, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, string(u), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(post)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	err = json.NewDecoder(response.Body).Decode(&read)
	return read, err
}

func (u brokerURL) Publish(ctx context.Context, messages []relay.Message) []error {
	entries := make([]entry, len(messages))
	for i, m := range messages {
		if err := json.Unmarshal(m.Payload, &entries[i]); err != nil {
			panic(err)
		}
	}
	if _, err := u.call(ctx, brokerRequest{Append: entries}); err != nil {
		return slices.Repeat([]error{relay.Unavailable(err)}, len(messages))
	}
	return nil
}

// Receive starts at the beginning of the log, so each failure repeats all messages.
func (u brokerURL) Receive(ctx context.Context, sink receive.Sink) error {
	const event = `{"specversion":"1.0","source":"/bank","type":"changed","id":%q,"partitionkey":%q,"data":{"Account":%[2]q,"N":%d}}`
	for from := 0; backoff.Sleep(ctx, 50*time.Millisecond); {
		entries, err := u.call(ctx, brokerRequest{From: from})
		if err != nil {
			return err
		}
		for part := range slices.Chunk(entries, 100) {
			var batch []receive.Delivery
			for _, e := range part {
				id := fmt.Sprint(e.Account, "-", e.N)
				batch = append(batch, receive.Delivery{ID: id, Topic: "accounts", Body: fmt.Appendf(nil, event, id, e.Account, e.N)})
			}
			if err := sink.Store(ctx, batch); err != nil {
				return err
			}
		}
		from += len(entries)
	}
	return ctx.Err()
}
