package nats

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/relay"
)

// This file keeps messages from counting as published in a stream that does not keep them.
// Only an acknowledgement tells for certain which stream takes a subject, so the verdict follows it.
// The publisher also lists the streams at its start, so that it need not send what it would refuse.

const (
	verdictLasts = 5 * time.Second  // how long the server's answer about a stream counts
	silenceLasts = 30 * time.Second // how long the publisher does not ask a server that has not answered
)

// volatility returns why a stream can lose what it has acknowledged, with the remedies. It returns "" for a safe one.
func volatility(s *jetstream.StreamInfo) string {
	const accept = ", or accept the risk with volatile=true in the URL (in Go, Config.Volatile)"
	switch {
	case s.Config.Storage == jetstream.MemoryStorage:
		return "has memory storage, so a restart loses its messages: use a stream with file storage" + accept
	case s.Config.PersistMode == jetstream.AsyncPersistMode:
		return "has persist mode async, so a crash loses messages: use a stream with the default mode" + accept
	case s.Config.Retention == jetstream.InterestPolicy && s.State.Consumers == 0:
		return "has interest retention and no consumer, so it drops every message: start a consumer, use limits retention" + accept
	}
	return ""
}

// verdicts holds what the server has said about the streams. The zero value is ready to use.
type verdicts struct {
	mu      sync.Mutex
	listed  chan struct{} // closes when the first list has come or failed
	streams map[string]*verdict
	refused map[string]string // the streams with a risk, by their subjects
}

// A verdict is the last word on one stream.
type verdict struct {
	risk     string        // see [volatility]
	asked    time.Time     // when the last question began
	until    time.Time     // when its answer expires
	answered chan struct{} // closes when that question ends; nil if none is open

	seq   uint64    // the highest acknowledged sequence; a later message with a lower one shows a new stream
	seqAt time.Time // when that came
	// doubtful is the highest sequence that the publisher has refused. The stream may know only the ids up to there.
	doubtful uint64
}

// of returns the verdict on a stream. The caller holds mu.
func (vs *verdicts) of(stream string) *verdict {
	if vs.streams == nil {
		vs.streams, vs.refused = make(map[string]*verdict), make(map[string]string)
	}
	if vs.streams[stream] == nil {
		vs.streams[stream] = new(verdict)
	}
	return vs.streams[stream]
}

// learn notes the server's answer about a stream, which is nil if the stream is gone. The caller holds mu.
func (vs *verdicts) learn(stream string, info *jetstream.StreamInfo) {
	v := vs.of(stream)
	v.risk, v.until = "", time.Now().Add(verdictLasts)
	if info != nil {
		v.risk = volatility(info)
	}
	maps.DeleteFunc(vs.refused, func(_, name string) bool { return name == stream })
	if v.risk == "" {
		return
	}
	for _, subject := range info.Config.Subjects {
		vs.refused[subject] = stream
	}
}

// listStreams waits until the publisher has tried once to list the streams.
func (p *Publisher) listStreams(ctx context.Context) {
	if p.cfg.Volatile || !p.conn.IsConnected() {
		return
	}
	vs := &p.verdicts
	vs.mu.Lock()
	if vs.listed == nil {
		vs.listed = make(chan struct{})
		go func() {
			defer close(vs.listed)
			request := "STREAM.LIST"
			if p.cfg.Stream != "" {
				request = "STREAM.INFO"
			}
			asking, cancel := p.untilDenied(ctx, request)
			defer cancel()
			streams, _ := p.streams(asking) // the acknowledgements lead to the others
			vs.mu.Lock()
			defer vs.mu.Unlock()
			for _, s := range streams {
				vs.learn(s.Config.Name, s)
				vs.of(s.Config.Name).seq = s.State.LastSeq
				vs.of(s.Config.Name).seqAt = time.Now()
			}
		}()
	}
	vs.mu.Unlock()
	p.await(ctx, vs.listed)
}

// checkRefused fails if a stream that has been refused takes the subject, and still has its risk.
// It asks the server once for a call that began at began.
func (p *Publisher) checkRefused(ctx context.Context, topic, subject string, began time.Time) error {
	vs := &p.verdicts
	vs.mu.Lock()
	defer vs.mu.Unlock()
	for pattern, stream := range vs.refused {
		if !within(subject, pattern) {
			continue
		}
		v := vs.of(stream)
		p.renew(ctx, stream, v, v.asked.Before(began))
		if vs.refused[pattern] != stream { // the stream is safe now, or has given up the subject
			return nil
		}
		return refusal(topic, stream, v)
	}
	return nil
}

// checkAck fails if the stream that has acknowledged a message may not keep it. The message was sent after began.
func (p *Publisher) checkAck(ctx context.Context, ack *jetstream.PubAck, topic string, began time.Time) error {
	if p.cfg.Volatile {
		return nil
	}
	vs := &p.verdicts
	vs.mu.Lock()
	defer vs.mu.Unlock()
	v, now := vs.of(ack.Stream), time.Now()
	isNew := ack.Sequence <= v.seq && v.seqAt.Before(began)
	if isNew || ack.Sequence > v.seq {
		v.seq, v.seqAt = ack.Sequence, now
	}
	if isNew {
		v.until = time.Time{}
	}
	known := p.renew(ctx, ack.Stream, v, now.After(v.until) || v.risk != "" && v.asked.Before(began))
	switch {
	case v.risk != "":
		v.doubtful = max(v.doubtful, ack.Sequence)
		return refusal(topic, ack.Stream, v)
	case !known:
		return p.ended(ctx, topic)
	case ack.Duplicate && ack.Sequence <= v.doubtful:
		return fmt.Errorf("nats publisher: topic %q: %w", topic, errOnlyID)
	}
	return nil
}

func refusal(topic, stream string, v *verdict) error {
	return relay.Backpressure(fmt.Errorf("nats publisher: topic %q: stream %q %s", topic, stream, v.risk))
}

// renew asks the server about a stream if that is due, and waits for any open question. It reports whether a question about
// this stream has ever ended. The caller holds mu, which renew releases while it waits.
func (p *Publisher) renew(ctx context.Context, stream string, v *verdict, due bool) bool {
	vs := &p.verdicts
	if due && v.answered == nil {
		v.asked, v.answered = time.Now(), make(chan struct{})
		go p.ask(ctx, stream, v)
	}
	if answered := v.answered; answered != nil {
		vs.mu.Unlock()
		p.await(ctx, answered)
		vs.mu.Lock()
	}
	return !v.until.IsZero()
}

// ask ends a question. If the server does not answer, its last word stands.
func (p *Publisher) ask(ctx context.Context, stream string, v *verdict) {
	ctx, cancel := p.untilDenied(ctx, "STREAM.INFO."+stream)
	defer cancel()
	found, err := p.js.Stream(ctx, stream)
	vs := &p.verdicts
	vs.mu.Lock()
	defer vs.mu.Unlock()
	switch {
	case err == nil:
		vs.learn(stream, found.CachedInfo())
	case errors.Is(err, jetstream.ErrStreamNotFound): // it may be in another account
		vs.learn(stream, nil)
	default:
		v.until = time.Now().Add(silenceLasts)
	}
	close(v.answered)
	v.answered = nil
}

func (p *Publisher) await(ctx context.Context, done <-chan struct{}) {
	select {
	case <-done:
	case <-ctx.Done():
	case <-p.closed:
	}
}
