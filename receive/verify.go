package receive

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/verification"
)

// VerifyOptions configures [Verify].
type VerifyOptions struct {
	// Since and Until bound the span in which the messages were published. Since is required. Without Until, the span ends now.
	Since, Until time.Time
	// Filter narrows the messages by IDs, Key, EmptyKey, Topic, Type and Headers, as the producer has them. Verify refuses
	// its other fields. The zero Filter selects all.
	Filter outbox.Filter
	// Consumer is the name that a program passes to package inbox. Set it if the inbox serves several. The default
	// is the consumer that has received into the outbox, or else the only name in the inbox.
	Consumer string
	// Unhandled, if set, is called for each message that is not handled, ignored ones included. Its error ends Verify.
	Unhandled func(Unhandled) error
	// Note, if set, is called with a sentence that does not change the verdict, such as that the span has no message of a topic.
	Note func(string)
}

// An Unhandled is a published message that a consumer has not handled. It is described as the producer has it.
type Unhandled struct {
	ID          uuid.UUID
	Topic, Type string
	// Key is empty for a message without a key.
	Key string
	// Published is the time by the producer's database.
	Published time.Time
	State     State
}

// A State says what has become of a published message at a consumer.
type State string

// The states of an [Unhandled] message.
const (
	// Ignored means that the consumer has skipped the message on purpose.
	Ignored State = "ignored"
	// Waiting means that the message is on its way, or waits in the consumer's outbox. So may a copy that repeats it.
	Waiting State = "waiting"
	// Dead means that the message, or a copy that repeats it, is dead in the consumer's outbox.
	Dead State = "dead"
	// Discarded means that the message was discarded in the consumer's outbox, or has expired there.
	Discarded State = "discarded"
	// Missing means that the consumer lacks the message, and that it is no longer on its way. [CatchUp] brings it.
	Missing State = "missing"
	// Unknown means that the tables do not show the state. [VerifyResult.Doubts] says why.
	Unknown State = "unknown"
)

// VerifyResult says what [Verify] has found.
type VerifyResult struct {
	// Consumer is the name of the consumer that was verified.
	Consumer string
	// Published counts the selected messages. It is the sum of the next seven counts.
	Published int
	// Handled counts the messages that a handler has committed. The others count those in each [State].
	Handled, Ignored, Dead, Discarded, Waiting, Missing, Unknown int
	// BeforeStart counts the messages that the consumer lacks because they are older than its Start. They are not in Published.
	BeforeStart int
	// FirstRun is set if messages are unknown because they are older than the consumer's first run. A catch-up with
	// BeforeFirstRun gives them to the consumer.
	FirstRun time.Time
	// Doubts says in sentences why messages are unknown, or why the counts may lack some.
	Doubts []string
}

// A Verdict sums up a [VerifyResult].
type Verdict string

// The verdicts. The command `outbox verify` exits with 0, 3 and 4.
const (
	// AllHandled means that each message is handled or ignored, without a doubt.
	AllHandled Verdict = "all handled"
	// NotHandled means that some are missing, dead or discarded. There may be doubts too.
	NotHandled Verdict = "not handled"
	// CannotKnow means that none is known to have failed, but that some still wait, or that there are doubts.
	CannotKnow Verdict = "cannot know"
)

// Verdict sums up the result.
func (v VerifyResult) Verdict() Verdict {
	switch {
	case v.Missing+v.Dead+v.Discarded > 0:
		return NotHandled
	case v.Waiting+v.Unknown > 0, len(v.Doubts) > 0:
		return CannotKnow
	}
	return AllHandled
}

// Reasons says in sentences why the verdict is not [AllHandled]. They include the doubts.
func (v VerifyResult) Reasons() (reasons []string) {
	count := func(n int, what string) {
		if n > 0 {
			reasons = append(reasons, fmt.Sprintf("%s: %d", what, n))
		}
	}
	count(v.Missing, "messages that are missing, and need a catch-up")
	count(v.Dead, "messages that are dead at the consumer")
	count(v.Discarded, "messages that were discarded at the consumer, or have expired there")
	count(v.Waiting, "messages that are still on their way to a handler")
	return append(reasons, v.Doubts...)
}

// String returns the counts, as in "116 published: 107 handled, 7 ignored, 2 dead, 0 waiting, 0 missing". Discarded and
// unknown messages follow, if there are any.
func (v VerifyResult) String() string {
	text := fmt.Sprintf("%d published: %d handled, %d ignored, %d dead, %d waiting, %d missing", v.Published, v.Handled, v.Ignored, v.Dead, v.Waiting, v.Missing)
	if v.Discarded > 0 {
		text += fmt.Sprintf(", %d discarded", v.Discarded)
	}
	if v.Unknown > 0 {
		text += fmt.Sprintf(", %d unknown", v.Unknown)
	}
	return text
}

// Verify finds out what has become of each message that a producer has published to a consumer. It only reads, and
// its memory does not grow with the span. The two outboxes may be on different engines, and both may be in use.
//
// A message that the consumer lacks is missing only if it cannot be on its way: the relay delivers directly or by
// webhook, or the consumer's receivers have caught up with their sources since. Verify waits up to 15 seconds for them
// to report that. Otherwise the message is waiting, or unknown if no receiver works. While the broker's count is not
// zero, a missing message counts as waiting for two more minutes.
//
// A subscriber is judged by its position instead. A message is also missing if the consumer has dropped it, because it had the
// same id from one with another type or key. That shows only within the consumer's retention.
//
// For a program that uses only package inbox, pass an outbox with that inbox's schema and prefix. Its other tables need not
// exist. The program must record each message under the text of its id, or by its revision. What it has not recorded is
// unknown, and a revision that it has skipped counts as handled. So does an ignored message at a consumer with revisions.
//
// After an error, the result has the counts so far, and a doubt.
func Verify(ctx context.Context, from Producer, to *outbox.Outbox, opts VerifyOptions) (result VerifyResult, err error) {
	if err = from.check(); err != nil {
		err = fmt.Errorf("%w: %w", outbox.ErrInvalid, err)
	} else {
		job := verification.Job{
			From: from.Outbox, Topics: from.Topics, TopicPrefix: from.TopicPrefix, To: to,
			Note: opts.Note, Consumer: opts.Consumer, Since: opts.Since, Until: opts.Until, Filter: opts.Filter,
			Visit: func(m *verification.Message) error { return result.count(m, opts.Unhandled) },
		}
		result.Consumer, result.Doubts, err = job.Run(ctx)
	}
	if err != nil {
		result.Doubts = append(result.Doubts, "the verification has not finished")
		return result, fmt.Errorf("verify: %w", err)
	}
	return result, nil
}

// count counts a message, and passes it to unhandled unless it is handled.
func (v *VerifyResult) count(m *verification.Message, unhandled func(Unhandled) error) error {
	count, state := &v.Unknown, Unknown
	switch m.State {
	case verification.BeforeStart:
		v.BeforeStart++
		return nil
	case verification.Handled:
		count, unhandled = &v.Handled, nil
	case verification.Ignored:
		count, state = &v.Ignored, Ignored
	case verification.Waiting:
		count, state = &v.Waiting, Waiting
	case verification.Dead:
		count, state = &v.Dead, Dead
	case verification.Discarded:
		count, state = &v.Discarded, Discarded
	case verification.Missing:
		count, state = &v.Missing, Missing
	case verification.Unknown:
		v.FirstRun = latest(v.FirstRun, m.FirstRun)
	}
	v.Published++
	*count++
	if unhandled == nil {
		return nil
	}
	return unhandled(Unhandled{ID: m.ID, Topic: m.Topic, Type: m.Type, Key: m.Key.V, Published: time.UnixMicro(m.At).UTC(), State: state})
}
