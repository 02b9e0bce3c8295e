package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	keys        = 1000
	payloadSize = 200
)

// event is message N of a run, with key K. It is JSON, because River takes nothing else.
type event struct {
	K       int    `json:"k"`
	N       int    `json:"n"`
	Padding string `json:"p"`
}

// eventAt returns the same event for every contender. Key and padding are random.
func eventAt(n int) event {
	random := rand.New(rand.NewPCG(1, uint64(n))) //nolint:gosec // any seed will do
	e := event{K: random.IntN(keys), N: n}
	padding := make([]byte, payloadSize-len(e.payload()))
	for i := range padding {
		padding[i] = "abcdefghijklmnopqrstuvwxyz0123456789"[random.IntN(36)]
	}
	e.Padding = string(padding)
	return e
}

func (e event) key() string { return "k" + strconv.Itoa(e.K) }

func (e event) payload() []byte {
	return fmt.Appendf(nil, `{"k":%d,"n":%d,"p":"%s"}`, e.K, e.N, e.Padding)
}

// broker accepts every message at once, and records when each expected message arrives.
type broker struct {
	keys [keys]struct {
		sync.Mutex
		newest int
	}
	began   time.Time
	arrived []time.Duration // indexed by N, guarded by the key's lock; 0 until the message arrives

	published, duplicates, overtaken atomic.Int64
	// marked counts the messages that a contender has committed as published.
	marked atomic.Int64
}

func newBroker(expected int) *broker {
	return &broker{began: time.Now(), arrived: make([]time.Duration, expected)}
}

// publish avoids encoding/json, which would cost more than some contenders.
func (b *broker) publish(payload []byte) {
	var fields [2]int
	for i := range fields {
		end := bytes.IndexByte(payload, ',')
		for _, digit := range payload[bytes.IndexByte(payload, ':')+1 : end] {
			fields[i] = fields[i]*10 + int(digit-'0')
		}
		payload = payload[end+1:]
	}
	b.record(fields[0], fields[1])
}

func (b *broker) record(k, n int) {
	if n >= len(b.arrived) {
		return
	}
	key := &b.keys[k]
	key.Lock()
	defer key.Unlock()
	if b.arrived[n] != 0 {
		b.duplicates.Add(1)
		return
	}
	b.arrived[n] = max(1, time.Since(b.began))
	if n < key.newest {
		b.overtaken.Add(1)
	}
	key.newest = max(key.newest, n)
	b.published.Add(1)
}

// waits returns the milliseconds from commit to publish of the messages that have arrived, from number first on.
func (b *broker) waits(committed []time.Duration, first int) (all []float64) {
	for i := first; i < len(committed); i++ {
		if b.arrived[i] != 0 {
			// A publish can precede the commit's reply.
			all = append(all, max(0, b.arrived[i]-committed[i]).Seconds()*1e3)
		}
	}
	return all
}

// missing returns how many expected messages are not yet published and marked.
func (b *broker) missing() int {
	return len(b.arrived) - int(min(b.published.Load(), b.marked.Load()))
}
