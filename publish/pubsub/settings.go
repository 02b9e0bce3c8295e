package pubsub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/publish/internal/pull"
	"github.com/outbox-suite/outbox/receive"
)

const (
	// settingsHold is how often a source reads its subscription's settings. A project has a small quota for such requests.
	settingsHold = 30 * time.Second
	// blindExtension is the length of an extension in seconds, if the subscription's own deadline is unknown.
	blindExtension = 30
)

// settings are those of a subscription.
type settings struct {
	Topic, Filter                   string
	AckDeadlineSeconds              int64
	EnableMessageOrdering, Detached bool
	DeadLetterPolicy                struct{ DeadLetterTopic string }
	ExpirationPolicy                struct{ TTL string }

	MessageRetentionDuration, TopicMessageRetentionDuration string
}

// retention returns how long a message waits for the subscription, or 0 if the settings do not say.
func (s *settings) retention() time.Duration {
	own, _ := time.ParseDuration(s.MessageRetentionDuration)
	topic, _ := time.ParseDuration(s.TopicMessageRetentionDuration)
	return max(own, topic)
}

// risks returns a warning for each setting that can lose messages.
func (s *settings) risks() (warnings []string) {
	if s.DeadLetterPolicy.DeadLetterTopic != "" {
		warnings = append(warnings, "the subscription has a dead-letter topic, so a message can go there after crashes, "+
			"and later ones of its key can pass it: remove it with --clear-dead-letter-policy")
	}
	if s.Filter != "" {
		warnings = append(warnings, "the subscription has a filter, and drops the messages that do not match: make sure that the consumer needs none of them")
	}
	if s.ExpirationPolicy.TTL != "" {
		warnings = append(warnings, "the subscription expires with its messages if no consumer runs for too long: set --expiration-period=never")
	}
	return warnings
}

// Check reads the subscription's settings now and then. It refuses a subscription without order, and reports one that
// gets no more messages or may have dropped some.
func (q *subscription) Check(ctx context.Context) (int64, error) {
	first := q.checked.IsZero()
	if !first && time.Since(q.checked) < settingsHold {
		return -1, nil
	}
	pulls, wasSilent := q.pulls.Load(), q.silent.Load()
	s, err := q.readSettings(ctx)
	fellSilent := !first && !wasSilent && q.silent.Load()
	switch {
	case status(err) == denied:
		q.warn(ctx, "the source cannot see whether the subscription keeps order and messages: grant pubsub.subscriptions.get on it")
		return -1, nil
	case status(err) == notFound:
		return -1, q.gone(ctx, q.past.Joined || !first)
	case s.Detached:
		return -1, q.lost(ctx, "detached", q.past.CaughtUp, errors.New("it was detached from its topic, which has dropped its messages: create it anew"))
	case q.reorders.Load() && !q.unordered:
		return -1, errors.New("it does not keep order: create it anew with --enable-message-ordering, or give the consumer revisions. " +
			"If order does not matter, add unordered=true to the URL, or call AllowUnordered")
	case fellSilent && q.pulls.Load() == pulls: // the pulls may lead nowhere either, and would take minutes to show it
		return -1, fmt.Errorf("no answer from %s", q.api.host)
	case err != nil:
		return -1, pull.Passing(fmt.Errorf("read its settings: %w", err))
	}
	memory := receive.MemoryOf(q.sink)
	if expired := loss.Expired(q.name, q.past.CaughtUp, s.retention(), "--message-retention-duration"); expired.ID != "" {
		if err := memory.Lost(ctx, expired); err != nil {
			return -1, err
		}
	}
	isOrphan := s.Topic == "_deleted-topic_"
	if isOrphan && q.fedUntil.IsZero() { // empty pulls have advanced CaughtUp since
		q.fedUntil = q.past.CaughtUp
	}
	q.past = memory.Past()
	q.extension.Store(max(s.AckDeadlineSeconds, int64(shortestDeadline/time.Second)))
	for _, risk := range s.risks() {
		q.warn(ctx, risk)
	}
	var orphaned error
	if isOrphan { // go on, since it still has its older messages
		orphaned = q.lost(ctx, "orphaned", q.fedUntil, fmt.Errorf("the topic of the subscription %q was deleted, so it gets no new messages, "+
			"even from a new topic of that name: create the subscription anew once it is empty", q.name))
	}
	q.sink.Warn(orphaned)
	return -1, nil
}

// readSettings asks for the settings, and notes how that went. Until it has had an answer, each check asks again.
func (q *subscription) readSettings(ctx context.Context) (s settings, err error) {
	began := time.Now()
	err = q.call(ctx, requestTimeout, "", nil, &s)
	q.silent.Store(errors.Is(err, context.DeadlineExceeded))
	if !q.checked.IsZero() || !isPassing(err) {
		q.checked = began
	}
	if err == nil {
		q.reorders.Store(!s.EnableMessageOrdering)
	}
	return s, err
}

// gone returns the error for a subscription that does not exist. If it has existed, that is a loss.
func (q *subscription) gone(ctx context.Context, existed bool) error {
	const remedy = "create it with --enable-message-ordering and --expiration-period=never"
	if !existed {
		return fmt.Errorf("project %s does not have it: %s", q.api.project, remedy)
	}
	return q.lost(ctx, "vanished", time.Time{}, errors.New("the subscription has vanished with its messages: "+remedy))
}

// lost reports a loss, and returns its reason. While the cause lasts, it is a new loss each day. The time may be zero.
func (q *subscription) lost(ctx context.Context, kind string, since time.Time, reason error) error {
	lost := receive.Loss{ID: kind + " " + time.Now().UTC().Format(time.DateOnly), Topic: q.name, Since: since, Lasting: true, Reason: reason.Error()}
	return errors.Join(reason, receive.MemoryOf(q.sink).Lost(ctx, lost))
}

// warn logs a warning once.
func (q *subscription) warn(ctx context.Context, warning string) {
	if _, again := q.warned.LoadOrStore(warning, true); !again {
		cmp.Or(q.cfg.Logger, slog.Default()).WarnContext(ctx, "the subscription can lose messages", "subscription", q.name, "warning", warning)
	}
}
