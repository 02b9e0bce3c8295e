package trial

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
)

// Keys is the number of keys that a new [Source] uses.
const Keys = 1000

// A Source makes the same messages for every contender.
type Source struct {
	like  outbox.Message
	seed  uint64
	size  int
	keys  int
	noise []byte
}

// NewSource returns a source of payloads of that size. Its messages have the topic and type of like, and
// their keys begin with its key.
func NewSource(like outbox.Message, seed uint64, size int) *Source {
	// Use random letters, so compression gives no advantage.
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
	random, noise := rand.New(rand.NewPCG(seed, 0)), make([]byte, max(64<<10, 2*size))
	for i := range noise {
		noise[i] = letters[random.IntN(len(letters))]
	}
	return &Source{like, seed, size, Keys, noise}
}

// OneKey returns a copy of s whose messages all have key number 0.
func (s *Source) OneKey() *Source {
	hot := *s
	hot.keys = 1
	return &hot
}

// Message returns message n, with a new id and a random key. Its payload is JSON, because River takes
// nothing else: k is the key's number, n the message's, and p is padding.
func (s *Source) Message(n int) outbox.Message {
	random := rand.New(rand.NewPCG(s.seed, uint64(n))) //nolint:gosec // any seed will do
	m, k := s.like, random.IntN(s.keys)
	m.ID, m.Key = uuid.Must(uuid.NewV7()), m.Key+strconv.Itoa(k)
	m.Payload = fmt.Appendf(make([]byte, 0, s.size), `{"k":%d,"n":%d,"p":"`, k, n)
	padding := s.noise[random.IntN(len(s.noise)-s.size):][:s.size-len(m.Payload)-len(`"}`)]
	m.Payload = append(append(m.Payload, padding...), `"}`...)
	return m
}

// Messages returns n messages, starting at number first.
func (s *Source) Messages(first, n int) []outbox.Message {
	messages := make([]outbox.Message, n)
	for i := range messages {
		messages[i] = s.Message(first + i)
	}
	return messages
}

// Numbers returns the numbers of a payload's key and message. It avoids encoding/json, which would cost
// more than some contenders.
func Numbers(payload []byte) (k, n int) {
	var fields [2]int
	for i := range fields {
		end := bytes.IndexByte(payload, ',')
		for _, digit := range payload[bytes.IndexByte(payload, ':')+1 : end] {
			fields[i] = fields[i]*10 + int(digit-'0')
		}
		payload = payload[end+1:]
	}
	return fields[0], fields[1]
}

// A Sender commits messages in one transaction.
type Sender func(ctx context.Context, messages ...outbox.Message) error

// Fill sends the first n messages in large batches. With one writer, they are committed in order.
func (s *Source) Fill(ctx context.Context, n, writers int, send Sender) error {
	const batch = 500
	var batches atomic.Int64
	return Together(ctx, writers, func(ctx context.Context, _ int) error {
		for ctx.Err() == nil {
			first := int(batches.Add(1)-1) * batch
			if first >= n {
				break
			}
			if err := send(ctx, s.Messages(first, min(batch, n-first))...); err != nil {
				return fmt.Errorf("fill: %w", err)
			}
		}
		return nil
	})
}

// A Pace sends single messages at a steady rate, with rising numbers.
type Pace struct {
	Source *Source
	Rate   int // messages per second
	// Random, if set, draws the gaps between messages, as between independent requests. Otherwise they are equal.
	Random *rand.Rand
	// Senders limits the concurrent calls of Send. Default: 16.
	Senders int
	// GiveUp lets senders that fall behind stop after a quarter more than the planned time.
	GiveUp bool
	Send   func(ctx context.Context, n int, m outbox.Message) error
	// Next is the number of the next message.
	Next int
}

// Count returns the number of messages that are due in d, and at least 1.
func (p *Pace) Count(d time.Duration) int { return max(1, int(d.Seconds()*float64(p.Rate))) }

// schedule returns a function that tells when each of n messages is due. For n, it returns the end of the last gap.
func (p *Pace) schedule(n int) func(i int) time.Duration {
	if p.Random == nil {
		return func(i int) time.Duration { return time.Duration(i) * time.Second / time.Duration(p.Rate) }
	}
	due := make([]time.Duration, n+1)
	for i := range n {
		due[i+1] = due[i] + time.Duration(p.Random.ExpFloat64()*float64(time.Second)/float64(p.Rate))
	}
	return func(i int) time.Duration { return due[i] }
}

// Run sends n more messages. It returns how many it sent, and the rate that it reached.
func (p *Pace) Run(ctx context.Context, n int) (sent int, rate float64, err error) {
	due := p.schedule(n)
	var taken atomic.Int64
	began := time.Now()
	err = Together(ctx, cmp.Or(p.Senders, 16), func(ctx context.Context, _ int) error {
		for ctx.Err() == nil {
			i := int(taken.Add(1)) - 1
			if i >= n {
				break
			}
			time.Sleep(due(i) - time.Since(began))
			if err := p.Send(ctx, p.Next+i, p.Source.Message(p.Next+i)); err != nil {
				return err
			}
			if p.GiveUp && time.Since(began) > due(n)*5/4 {
				return nil
			}
		}
		return nil
	})
	sent = min(n, int(taken.Load()))
	p.Next += sent
	return sent, PerSecond(sent, max(due(sent), time.Since(began))), err
}
