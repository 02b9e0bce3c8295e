package demo

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// consume applies the messages of the file, and returns when finished is closed and none is left.
func (d *demo) consume(ctx context.Context, finished <-chan struct{}) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	source := &fileSource{demo: d, finished: finished, stop: stop}
	billing, err := d.consumer("billing", source, new(atomic.Int64))
	if err != nil {
		return err
	}
	err = billing.Run(ctx)
	return cmp.Or(err, source.err)
}

// consumer returns a consumer that records each change as an effect. applied numbers the effects in their order.
func (d *demo) consumer(name string, source receive.Source, applied *atomic.Int64) (*consumer.Consumer, error) {
	c, err := consumer.New(d.far, consumer.Config{
		Name: name, Source: source, Logger: slog.New(slog.DiscardHandler),
		Relay: relay.Config{RetryMin: 10 * time.Millisecond, PollMax: 100 * time.Millisecond, PublishTimeout: patience},
	})
	if err != nil {
		return nil, err
	}
	consumer.Handle(c, orderChanged, func(ctx context.Context, tx *sql.Tx, c orderChange) error {
		n := applied.Add(1)
		_, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO %s (applied, message_id, order_id, revision) VALUES (%d, '%s', %d, %d)",
			d.effects(), n, consumer.Message(ctx).ID, c.Order, c.Revision))
		if err == nil && n%97 == 50 {
			return errors.New("the handler fails now and then")
		}
		return err
	})
	return c, nil
}

// fileSource is a [receive.Source] that reads the file. It loses its place once, and then delivers everything again.
type fileSource struct {
	*demo
	finished <-chan struct{} // closed when nothing more is published
	stop     func()          // stops the consumer
	rewound  bool
	err      error // why the source stopped the consumer early
}

func (s *fileSource) String() string { return "the demo's file" }

func (s *fileSource) Receive(ctx context.Context, sink receive.Sink) error {
	defer s.stop()
	var at int64
	seen := 0
	for last := false; !last; {
		if !backoff.Sleep(ctx, 5*time.Millisecond) {
			break
		}
		select {
		case <-s.finished:
			last = true
		default:
		}
		copyErr := s.copyEvents(ctx)
		lines, err := readLines(s.file(), at)
		var batch []receive.Delivery
		for line := range bytes.Lines(lines) {
			batch = append(batch, receive.Delivery{Body: line})
		}
		s.err = cmp.Or(copyErr, err, sink.Store(ctx, batch))
		if s.err != nil {
			return s.err
		}
		at += int64(len(lines))
		seen += len(batch)
		if !s.rewound && seen >= s.Orders*perOrder/2 {
			s.say("the consumer loses its place and begins again at the start of the file")
			s.rewound = true
			at = 0
			last = false
		}
	}
	s.err = s.awaitEmpty(ctx, s.far)
	return s.err
}

// readLines returns the file's complete lines, starting at an offset.
func readLines(path string, from int64) ([]byte, error) {
	f, err := os.Open(path) //nolint:gosec // a file of our own
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil // no relay has begun yet
	}
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // it was only read
	text, err := io.ReadAll(io.NewSectionReader(f, from, math.MaxInt64))
	return text[:bytes.LastIndexByte(text, '\n')+1], err
}
