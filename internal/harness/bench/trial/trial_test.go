package trial_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

var source = trial.NewSource(outbox.Message{Key: "k"}, 1, 200)

func TestPayloadsHoldTheirNumbers(t *testing.T) {
	for _, number := range []int{0, 7, 1e9} {
		m := source.Message(number)
		var got struct{ K, N int }
		err := json.Unmarshal(m.Payload, &got)
		if k, n := trial.Numbers(m.Payload); err != nil || len(m.Payload) != 200 || k != got.K || n != got.N || n != number || m.Key != fmt.Sprint("k", k) {
			t.Errorf("message %d has the key %s and the payload %s (%v), want 200 bytes of JSON with its numbers", number, m.Key, m.Payload, err)
		}
	}
}

func TestBrokerCounts(t *testing.T) {
	b := trial.NewBroker(20)
	for _, e := range [][2]int{{17, 0}, {17, 12}, {3, 5}, {17, 1}, {17, 1}, {17, 12}, {0, 20}} {
		b.Publish(fmt.Appendf(nil, `{"k":%d,"n":%d,"p":""}`, e[0], e[1]))
	}
	if duplicates, overtaken := b.Faults(); duplicates != 2 || overtaken != 1 {
		t.Errorf("got %d duplicates and %d out of order, want 2 and 1", duplicates, overtaken)
	}
	for _, want := range []int{3, 4} { // four messages are published
		if b.Mark(3); b.Done() != want {
			t.Errorf("%d messages are done, want %d", b.Done(), want)
		}
	}
}

func TestSidesTakeTurns(t *testing.T) {
	turn := 0.0
	side := trial.Side{Sample: func(context.Context) ([]float64, error) { turn++; return []float64{turn}, nil }}
	got, err := trial.Rounds(t.Context(), 3, []trial.Side{side, side}, nil)
	if want := [][][]float64{{{1, 4, 5}}, {{2, 3, 6}}}; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the sides had the turns %v (%v), want %v", got, err, want)
	}
}

func TestRandomPace(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var gaps []float64
		last := time.Now()
		p := trial.Pace{Source: source, Rate: 100, Senders: 1, Random: rand.New(rand.NewPCG(1, 2))}
		p.Send = func(context.Context, int, outbox.Message) error {
			gaps = append(gaps, time.Since(last).Seconds()*1e3)
			last = time.Now()
			return nil
		}
		_, rate, err := p.Run(t.Context(), 2000)
		// Exponential gaps with a mean of 10 ms have a median of 6.9 ms and a p99 of 46 ms.
		median, p99 := trial.Percentile(gaps, 50), trial.Percentile(gaps, 99)
		if err != nil || rate < 95 || rate > 105 || median < 6 || median > 8 || p99 < 40 || p99 > 52 {
			t.Errorf("got %.0f messages/s (%v), and gaps with the median %.1f and the p99 %.1f; want about 100, 6.9 and 46", rate, err, median, p99)
		}
	})
}

// fake commits in 1 ms and publishes 3 ms later. It loses message 50, and its relay survives an error.
type fake struct {
	trial.Contender
	sent chan []byte
}

func (f fake) Send(_ context.Context, messages ...outbox.Message) error {
	time.Sleep(time.Millisecond)
	if _, n := trial.Numbers(messages[0].Payload); n != 50 {
		f.sent <- messages[0].Payload
	}
	return nil
}

func (f fake) Relay(_ context.Context, b *trial.Broker, stop <-chan struct{}) error {
	b.Erred(errors.New("hiccup"))
	for {
		select {
		case payload := <-f.sent:
			time.Sleep(3 * time.Millisecond)
			b.Publish(payload)
			b.Mark(1)
		case <-stop:
			return nil
		}
	}
}

func TestLatency(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f, notes := fake{sent: make(chan []byte, 1)}, ""
		tr := trial.Trial{Source: source, Producer: f, Relays: []trial.Contender{f}}
		if _, err := tr.Latency(t.Context(), 100, time.Second/10); err == nil {
			t.Error("without Note, a relay's error must fail the trial")
		}
		tr.Note = func(text string) { notes += text }
		got, err := tr.Latency(t.Context(), 100, time.Second/10)
		if want := (trial.Paced{Median: 3, P99: 3, Rate: 100}); err != nil || got != want || !strings.Contains(notes, "hiccup") {
			t.Errorf("got %+v, %v and the notes %q, want %+v and a note of the error", got, err, notes, want)
		}
		got, err = tr.Latency(t.Context(), 100, time.Second)
		if !errors.Is(err, trial.ErrStalled) || got.Lost != 1 || got.Median != 3 {
			t.Errorf("got %+v, %v, want figures, one lost message and ErrStalled", got, err)
		}
	})
}
