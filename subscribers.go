package outbox

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/helpers/configerr"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// DefaultMaxLag is how long a purge waits for a subscriber by default.
const DefaultMaxLag = donelog.DefaultMaxLag

// EnableSubscribers lets consumers read this outbox's published messages without a broker; see package
// publish/subscription. From then on, relays keep every published message, even with relay.NoRetention, and a
// purge spares the messages that a subscriber has not read until they are maxLag old. That never shortens the
// retention. A maxLag of 0 keeps the stored value, or sets [DefaultMaxLag].
//
// The first call may build an index on the done table, during which relays wait. The user must then own the tables. It fails
// with [ErrNotReady] on a consumer's outbox, and while a relay of 0.8.0 runs. It is safe to repeat, and to call in several instances.
func (o *Outbox) EnableSubscribers(ctx context.Context, maxLag time.Duration) error {
	const op = "enable subscribers"
	if err := configerr.NotNegative("maxLag", maxLag); err != nil {
		return fmt.Errorf("%s: %w", op, configerr.Reword(&InvalidError{Field: "max lag", Reason: "is an age: give a duration above 0"}, err.Error()))
	}
	return o.wrap(op, donelog.Enable(ctx, o.engine(), o.db, maxLag))
}

// Subscribers describes the consumers that read an outbox directly.
type Subscribers struct {
	// Enabled reports whether [Outbox.EnableSubscribers] has been called. Otherwise the other fields are zero.
	Enabled bool
	// MaxLag is the age up to which a purge spares unread messages.
	MaxLag time.Duration
	// List is sorted by name. A subscriber stays on it until an operator removes it.
	List []Subscriber
	// Awaited stands for the first subscriber, while the relays publish to subscribers alone and none has ever reported. The
	// purge waits for it as for a slow one. It has no name, topics or report. At other times, Awaited is nil.
	Awaited *Subscriber
	// OlderRelays names the running relays of 0.8.0, which delete messages without waiting for any subscriber.
	OlderRelays []string
}

// A Subscriber is what a producer knows about one of its subscribers, as of that one's last report.
type Subscriber struct {
	Name   string
	Topics []string
	// Unread counts the done messages after its position, in all topics, up to [DefaultCount].
	Unread int64
	// Lag is the time since the first of them was published, or 0 if there is none.
	Lag time.Duration
	// LastRead is the age of its report. A running subscriber reports every 5 seconds, or every 30 while nothing is published.
	LastRead time.Duration
	// Overrun reports whether a purge has deleted messages that it had not read. It reports that loss when it runs again.
	Overrun bool
	// Shared reports whether several databases have reported under this name within a minute. The other fields describe one of them.
	Shared bool
}

// AtRisk reports whether a subscriber is overrun, or lags by more than half of MaxLag.
func (s Subscribers) AtRisk(one Subscriber) bool { return one.Overrun || one.Lag > s.MaxLag/2 }

// Subscribers returns the outbox's subscribers.
func (o *Outbox) Subscribers(ctx context.Context) (Subscribers, error) {
	s, err := o.subscribers(ctx)
	return s, o.wrap("subscribers", err)
}

func (o *Outbox) subscribers(ctx context.Context) (Subscribers, error) {
	e := o.engine()
	log, reports, err := o.progress(ctx)
	s := Subscribers{Enabled: log.Enabled(), MaxLag: log.MaxLag}
	if err == nil && s.Enabled {
		s.OlderRelays, err = donelog.OlderRelays(ctx, e, o.db)
	}
	awaits := err == nil && s.Enabled && len(reports) == 0
	if awaits {
		reports, err = log.Awaited(ctx, e, o.db)
	}
	if err != nil || len(reports) == 0 {
		return s, err
	}
	cuts, err := control.ReadCuts(ctx, e, o.db)
	if err != nil {
		return s, err
	}
	now, err := e.Clock(ctx, o.db)
	if err != nil {
		return s, err
	}
	tables := sqlrepair.New(e.SQL(), o.db)
	for i := range reports {
		p := &reports[i]
		one := Subscriber{Name: p.Name, Topics: p.Topics, LastRead: p.Seen, Overrun: p.IsOverrun(cuts), Shared: p.SharedFor > 0}
		first, err := tables.After(ctx, p.Pos, 1)
		if len(first) > 0 {
			one.Lag = max(now.Sub(time.UnixMicro(first[0].At)), 0)
			err = new(batchsize.Size).Do(ctx, e, DefaultCount, func(limit int) (err error) {
				one.Unread, err = tables.CountAfter(ctx, p.Pos, limit)
				return err
			})
		}
		if err != nil {
			return s, err
		}
		s.List = append(s.List, one)
	}
	if awaits {
		s.Awaited, s.List = &s.List[0], nil
	}
	return s, nil
}

// progress returns the log, and the subscribers' reports if there is one.
func (o *Outbox) progress(ctx context.Context) (control.Log, []control.Progress, error) {
	log, err := control.ReadLog(ctx, o.engine(), o.db)
	if err != nil || !log.Enabled() {
		return log, nil, err
	}
	reports, err := log.Subscribers(ctx, o.engine(), o.db)
	return log, reports, err
}

// RemoveSubscriber lets purges delete the messages that a subscriber has not read, and records the action. Stop the
// subscriber first, or its next report lists it again. If it returns later, it reports what it has missed as a loss.
func (p *Operator) RemoveSubscriber(ctx context.Context, name string) error {
	o := p.o
	_, reports, err := o.progress(ctx)
	if err != nil {
		return p.explain(ctx, ActionRemoveSubscriber, o.wrap(ActionRemoveSubscriber, err))
	}
	var names []string
	for i := range reports {
		names = append(names, reports[i].Name)
	}
	i := slices.Index(names, name)
	if i < 0 {
		reason := fmt.Sprintf("is %q, but the outbox has no subscriber", name)
		if len(names) > 0 {
			reason = fmt.Sprintf("is %q: name one of %q", name, names)
		}
		return fmt.Errorf("%s: %w", ActionRemoveSubscriber, &InvalidError{Field: "subscriber", Reason: reason})
	}
	_, err = p.record(ctx, ActionRemoveSubscriber, "--remove "+shell.Quote(name), func() (int, error) {
		err := reports[i].Delete(ctx, o.engine(), o.db)
		if err == nil {
			return 1, nil
		}
		if o.engine().SQL().Denied(err) {
			err = fmt.Errorf("%w: apply the output of `outbox schema --grants%s` again", err, shell.Selector(o.Tables()))
		}
		return 0, o.wrap(ActionRemoveSubscriber, err)
	})
	return err
}
