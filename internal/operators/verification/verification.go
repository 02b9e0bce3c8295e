// Package verification joins a span of a producer's log with what a consumer has. It is the body of receive.Verify.
//
// It reads a page of the log at a time, and asks package reception about those ids. That leaves one question: is a message
// that the consumer lacks still on its way? arrival.go answers it. selection.go applies the filter, and namesakes.go finds
// the ids that the consumer has from other messages.
package verification

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/internal/operators/reception"
)

// A State is what has become of a message. Package receive describes each.
type State int8

// The states.
const (
	Unknown State = iota
	Handled
	Ignored
	Waiting
	Dead
	Discarded
	Missing
	BeforeStart
)

// A Message is a published message and its state.
type Message struct {
	*donelog.Entry
	State State
	// FirstRun is the consumer's, if the message is unknown and older than that.
	FirstRun time.Time
}

// A Job is one verification. Package receive describes its fields.
type Job struct {
	From, To     *outbox.Outbox
	Topics       []string
	TopicPrefix  string
	Consumer     string
	Since, Until time.Time
	Filter       outbox.Filter
	// Visit is called once for each message. It must not keep its argument.
	Visit func(*Message) error
	Note  func(string)
}

const (
	// reportPatience is the longest wait for the receivers, in all. They count every five seconds, and report as often.
	reportPatience = 15 * time.Second
	// handlerPatience is the longest wait for a handler, so that a busy consumer's newest messages do not decide the verdict.
	handlerPatience = 2 * time.Second
)

// A run is a job under way. Its times are those of the log.
type run struct {
	*Job
	log       *donelog.Log
	selection *selection
	census    *donelog.Census
	fates     *reception.Fates
	arrival   arrival

	start     int64 // the consumer wants nothing from before
	forgotten int64 // the inbox may lack the messages from before
	hasEarly  bool  // the consumer has a message from before its start

	firstRun time.Time // by our clock; see [reception.Consumer.FirstRun]

	reportWait, handlerWait time.Duration  // spent so far
	unknown                 map[string]int // by reason
}

// Run returns the consumer's name, and the reasons for which the states may not be the whole truth.
func (j *Job) Run(ctx context.Context) (consumer string, doubts []string, err error) {
	r := &run{Job: j, census: donelog.NewCensus(j.Topics, j.TopicPrefix), unknown: make(map[string]int)}
	if err := r.open(ctx); err != nil {
		return "", nil, err
	}
	span := donelog.Span{Since: r.log.From(j.Since), Until: r.log.Through(j.Until)}
	unsettled, err := r.unsettled(ctx, span)
	if err == nil {
		err = r.walk(ctx, span)
	}
	if err == nil {
		doubts, err = r.doubts(ctx, span, unsettled)
	}
	return r.fates.Name, doubts, err
}

func (r *run) open(ctx context.Context) (err error) {
	switch {
	case r.To == nil:
		return fmt.Errorf("%w: the consumer's outbox is required", outbox.ErrInvalid)
	case r.Since.IsZero() || r.Since.After(time.Now()):
		return &outbox.InvalidError{Field: "since", Reason: "must be a time in the past"}
	case !r.Until.IsZero() && r.Until.Before(r.Since):
		return &outbox.InvalidError{Field: "until", Reason: "is before since, so the span is empty"}
	}
	if r.selection, err = newSelection(r.Topics, r.Filter); err != nil {
		return err
	}
	if r.log, err = donelog.Open(ctx, engine.Of(r.From), r.From.DB()); err != nil {
		return r.ofProducer(err)
	}
	if r.arrival.destination, err = r.log.Destination(ctx); err != nil {
		return r.ofProducer(err)
	}
	if r.fates, err = reception.OpenFates(ctx, r.To, r.Consumer); err != nil {
		return r.ofConsumer(err)
	}
	if err := reception.RefuseAsProducer(ctx, r.From); err != nil {
		return r.ofProducer(err)
	}
	r.start = r.log.From(r.fates.Start())
	if r.fates.InboxOnly {
		return nil
	}
	if r.firstRun, err = r.fates.FirstRun(ctx); err != nil {
		return r.ofConsumer(err)
	}
	memory, err := r.fates.Memory(ctx)
	r.forgotten = r.log.Opened - memory.Microseconds()
	return r.ofConsumer(err)
}

// unsettled counts the messages that a stopped relay may have published, and that the consumer has not handled.
func (r *run) unsettled(ctx context.Context, span donelog.Span) (n int, _ error) {
	if !r.log.AnyStalled() {
		return 0, nil
	}
	err := r.log.Waiting(ctx, func(page []donelog.Entry) error {
		page = slices.DeleteFunc(page, func(e donelog.Entry) bool { return !r.log.Stalled(&e) || span.Until != 0 && e.At >= span.Until })
		page, err := r.selection.of(ctx, r.log, page)
		if err != nil {
			return err
		}
		fates, err := r.fates.Of(ctx, page)
		for _, fate := range fates {
			if fate != reception.Handled && fate != reception.Ignored {
				n++
			}
		}
		return r.ofConsumer(err)
	})
	return n, r.ofProducer(err)
}

// walk judges the span's messages. It reads the next page of the log meanwhile.
func (r *run) walk(ctx context.Context, span donelog.Span) error {
	ctx, cancel := context.WithCancel(ctx)
	pages := make(chan []donelog.Entry)
	var readErr error
	go func() {
		defer close(pages)
		readErr = r.log.Walk(ctx, span, func(page []donelog.Entry) error {
			r.census.Add(page)
			page, err := r.selection.of(ctx, r.log, slices.DeleteFunc(page, func(e donelog.Entry) bool { return !e.Published }))
			if err == nil {
				pages <- page
			}
			return err
		})
	}()
	defer func() {
		cancel()
		for range pages { // the reader must end first
		}
	}()
	for page := range pages {
		if err := r.judge(ctx, page); err != nil {
			return err
		}
	}
	return r.ofProducer(readErr)
}

// judge visits a page's messages. It asks again about those whose state may soon be clear.
func (r *run) judge(ctx context.Context, page []donelog.Entry) error {
	for pause := 50 * time.Millisecond; len(page) > 0; pause = min(2*pause, time.Second) {
		fates, err := r.fates.Of(ctx, page)
		if err != nil {
			return r.ofConsumer(err)
		}
		replays, err := r.replays(ctx, page, fates)
		if err != nil {
			return r.ofProducer(err)
		}
		namesakes, err := r.namesakes(ctx, page, fates)
		if err != nil {
			return err
		}
		var again []donelog.Entry
		var m Message
		var forReport, forHandler bool
		for i := range page {
			e, fate := &page[i], fates[i]
			state, doubt := r.stateOf(e, fate, replays[e.ID])
			if namesakes[e.Pos] {
				state = Missing
				r.unknown[hasNamesake]++
			}
			switch {
			case fate == reception.Absent && r.mayArrive(e, state) && (!r.arrival.known || r.reportWait < reportPatience):
				again, forReport = append(again, *e), true
			case fate == reception.Ready && r.handlerWait < handlerPatience:
				again, forHandler = append(again, *e), true
			default:
				if state == Unknown {
					r.unknown[doubt]++
				}
				r.hasEarly = r.hasEarly || e.At < r.start && state != BeforeStart
				m = Message{Entry: e, State: state}
				if state == Unknown && r.log.Latest(e.At).Before(r.firstRun) {
					m.FirstRun = r.firstRun
				}
				if err := r.Visit(&m); err != nil {
					return err
				}
			}
		}
		if page = again; len(page) > 0 {
			if err := r.wait(ctx, pause, forReport, forHandler); err != nil {
				return err
			}
		}
	}
	return nil
}

// replays returns when the messages that seem to be missing were last published again. A replay may be on its way.
func (r *run) replays(ctx context.Context, page []donelog.Entry, fates []reception.Fate) (map[[16]byte]donelog.Place, error) {
	var ids [][16]byte
	for i := range page {
		if fates[i] != reception.Absent || r.arrival.all {
			continue
		}
		if state, _ := r.arrival.stateOf(page[i].Topic, page[i].Pos, r.log.Latest(page[i].At)); state == Missing {
			ids = append(ids, page[i].ID)
		}
	}
	return r.log.LastPublished(ctx, ids)
}

// mayArrive reports whether the receivers' next reports may change the state of a message that the consumer lacks.
func (r *run) mayArrive(e *donelog.Entry, state State) bool {
	return state == Waiting || state == Unknown && !r.arrival.known && !r.fates.InboxOnly && e.At >= r.forgotten
}

// wait lets the consumer go on. It reads the reports last, since they prove something only about what is read after them.
func (r *run) wait(ctx context.Context, pause time.Duration, forReport, forHandler bool) error {
	if r.arrival.known || !forReport {
		if !backoff.Sleep(ctx, pause) {
			return ctx.Err()
		}
		if forReport {
			r.reportWait += pause
		}
		if forHandler {
			r.handlerWait += pause
		}
	}
	if !forReport {
		return nil
	}
	sources, err := r.fates.Sources(ctx)
	if err != nil {
		return r.ofConsumer(err)
	}
	r.arrival.learn(sources)
	snapshot, err := position.TableOf(engine.Of(r.To), r.To.DB()).Look(ctx)
	if err != nil {
		return r.ofConsumer(err)
	}
	positions, err := r.log.Positions(ctx, snapshot)
	r.arrival.learnPositions(snapshot, positions)
	return r.ofProducer(err)
}

// stateOf returns a message's state, and the reason if that is unknown.
func (r *run) stateOf(e *donelog.Entry, fate reception.Fate, replayed donelog.Place) (State, string) {
	const forgotten = "messages that are older than the consumer's inbox, and may have been handled"
	switch fate {
	case reception.Handled:
		return Handled, ""
	case reception.Ignored:
		return Ignored, ""
	case reception.Ready, reception.Parked:
		return Waiting, ""
	case reception.Dead:
		return Dead, ""
	case reception.Discarded:
		return Discarded, ""
	case reception.Purged:
		return Unknown, "messages that the consumer has purged or erased without a handler's record, so they were ignored or discarded"
	case reception.Forgotten:
		return Unknown, forgotten
	case reception.Absent:
	}
	switch {
	case r.fates.InboxOnly:
		return Unknown, fmt.Sprintf("messages that the inbox lacks under the name %q, where no receiver reports whether they are still on their way", r.fates.Name)
	case r.log.Latest(e.At).Before(r.fates.Start()):
		return BeforeStart, ""
	case e.At < r.forgotten:
		return Unknown, forgotten
	}
	published := r.log.Latest(max(e.At, replayed.At))
	state, doubt := r.arrival.stateOf(e.Topic, max(e.Pos, replayed.Pos), published)
	if state == Missing && published.Before(r.firstRun) { // a restore of an empty database looks the same
		return Unknown, "messages from before the consumer's first run at " + r.firstRun.UTC().Format(time.RFC3339Nano) +
			", which it may never have been meant to get (begin the span there, or catch up with --before-first-run if it needs them)"
	}
	return state, doubt
}

// doubts returns the sentences for the result. Call it last, since a purge may pass the reader.
func (r *run) doubts(ctx context.Context, span donelog.Span, unsettled int) (doubts []string, _ error) {
	note, misnamed, err := r.census.Judge(ctx, r.log)
	if err != nil {
		return nil, r.ofProducer(err)
	}
	if note != "" && r.Note != nil {
		r.Note(note)
	}
	if misnamed != "" {
		doubts = append(doubts, misnamed)
	}
	doubts = append(doubts, r.log.Filters...)
	horizon, err := r.log.Horizon(ctx)
	if err != nil {
		return nil, r.ofProducer(err)
	}
	since := span.Since
	if !r.hasEarly {
		since = max(since, r.start)
	}
	if horizon.Whole > since {
		doubts = append(doubts, "the producer has kept its messages only since "+time.UnixMicro(horizon.Whole).UTC().Add(time.Second-1).Format(time.RFC3339)+
			", so the counts lack any older ones")
	}
	r.unknown["messages that wait for a relay at the producer, and may have been published"] = unsettled
	r.unknown["ids that the producer has not published in this span, or that the other conditions exclude"] = r.selection.unseen()
	for _, reason := range slices.Sorted(maps.Keys(r.unknown)) {
		if n := r.unknown[reason]; n > 0 {
			doubts = append(doubts, fmt.Sprintf("%s: %d", reason, n))
		}
	}
	if r.fates.Overflows {
		doubts = append(doubts, "so many copies wait at the consumer that some of their messages count as handled")
	}
	return doubts, nil
}

func (r *run) ofProducer(err error) error { return wrap(r.From, "read the producer's log", err) }
func (r *run) ofConsumer(err error) error { return wrap(r.To, "read the consumer", err) }

// wrap says which database an error comes from, unless it names its operation already.
func wrap(o *outbox.Outbox, op string, err error) error {
	if _, wrapped := errors.AsType[*outbox.Error](err); wrapped || err == nil || errors.Is(err, outbox.ErrInvalid) {
		return err
	}
	return &outbox.Error{Op: op, Engine: o.Dialect().Name(), Class: o.Dialect().Classify(err), Err: err}
}
