package reception

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
)

// closePatience is how long a subscriber may stand still before [Closable] gives up.
const closePatience = 15 * time.Second

// Closable returns a subscriber's positions in some topics, once a broker has all that follows them. It waits while they
// move, and then calls waits first.
func Closable(ctx context.Context, from, to *outbox.Outbox, topics []string, waits func()) ([]position.Key, error) {
	if has, _, err := control.HasBroker(ctx, engine.Of(from), from.DB()); !has {
		return nil, cmp.Or(err, errors.New("the producer's relays do not all publish to a broker: change them first, and try again"))
	}
	log, err := donelog.Open(ctx, engine.Of(from), from.DB())
	if err != nil {
		return nil, err
	}
	last, err := log.LastPos(ctx)
	if err != nil {
		return nil, err
	}
	var reached int64
	waits = sync.OnceFunc(waits)
	for moved := time.Now(); ; {
		list, err := positionsIn(ctx, log, to, topics)
		if err != nil {
			return nil, err
		}
		slowest := slices.MinFunc(list, func(a, b donelog.Subscribed) int { return cmp.Compare(a.Read, b.Read) })
		if slowest.Read >= last {
			keys := make([]position.Key, len(list))
			for i := range list {
				keys[i] = list[i].Key
			}
			return keys, nil
		}
		if slowest.Read != reached {
			reached, moved = slowest.Read, time.Now()
		}
		if time.Since(moved) >= closePatience {
			return nil, fmt.Errorf("the subscriber has not read all messages of %q, and does not move: run it with its subscription, and try again", slowest.Topic)
		}
		if waits(); !backoff.Sleep(ctx, time.Second/2) {
			return nil, ctx.Err()
		}
	}
}

// positionsIn returns the consumer's positions in the topics. It fails unless each has one.
func positionsIn(ctx context.Context, log *donelog.Log, to *outbox.Outbox, topics []string) (list []donelog.Subscribed, _ error) {
	snapshot, err := position.TableOf(engine.Of(to), to.DB()).Look(ctx)
	if err != nil {
		return nil, err
	}
	all, err := log.Positions(ctx, snapshot)
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		own := slices.DeleteFunc(slices.Clone(all), func(p donelog.Subscribed) bool { return p.Topic != position.Name(topic) })
		if len(own) == 0 {
			return nil, &outbox.InvalidError{Field: "topic", Reason: fmt.Sprintf("is %q, to which the consumer has never subscribed at this producer", topic)}
		}
		list = append(list, slices.MaxFunc(own, func(a, b donelog.Subscribed) int { return cmp.Compare(a.Read, b.Read) })) // others have a former name
	}
	return list, nil
}
