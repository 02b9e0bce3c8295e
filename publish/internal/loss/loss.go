// Package loss describes the losses that sources of several brokers report.
package loss

import (
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/receive"
)

// Shared is the loss of a consumer that shares its position at the broker with another. What names the position, such as
// `group "billing"`. While that goes on, it is a new loss each hour.
//
// Sharing is reported, not refused. A snapshot has its original's identity and positions, so neither consumer can tell
// which is the right one. A refusal would stop the right consumer after a disaster, or whenever the wrong one had
// started first.
func Shared(topic, what string) receive.Loss {
	return receive.Loss{
		ID: hourlyID("shared", what), Topic: topic, Lasting: true,
		Reason: fmt.Sprintf("another consumer also uses the %s, so each gets only some messages", what),
		Remedy: "stop the other consumer, or give it its own name",
	}
}

// Vanished is the loss of a consumer whose position at the broker is gone. The source goes on at past.Resume.
func Vanished(topic, what string, past receive.Past) receive.Loss {
	from := past.Resume.UTC().Format(time.RFC3339)
	return receive.Loss{
		ID: fmt.Sprint("vanished ", what, " ", past.CaughtUp.UnixNano()), Topic: topic,
		Reason: fmt.Sprintf("the %s has vanished. The receiver goes on from %s, because it has stored the older messages. "+
			"It cannot see whether the broker has dropped newer ones", what, from),
	}
}

// VanishedEarly is the loss of a consumer whose position at the broker is gone before it has ever caught up. The source
// starts over. If that happens again in another hour, it is a new loss.
func VanishedEarly(topic, what string) receive.Loss {
	return receive.Loss{
		ID: hourlyID("vanished early", what), Topic: topic,
		Reason: fmt.Sprintf("the %s has vanished before the consumer had caught up. The receiver starts again as a new consumer does. "+
			"The broker may also have dropped the messages that were waiting", what),
	}
}

// Expired is the loss of a consumer that has not caught up for longer than its queue keeps messages, which the
// setting decides. It is the zero loss if the consumer is not that far behind, or if either time is unknown.
func Expired(queue string, caughtUp time.Time, retention time.Duration, setting string) receive.Loss {
	if caughtUp.IsZero() || retention <= 0 || time.Since(caughtUp) <= retention {
		return receive.Loss{}
	}
	return receive.Loss{
		ID: fmt.Sprint("expired ", caughtUp.Truncate(time.Hour).Unix()), Topic: queue, Since: caughtUp, MayLast: true,
		Reason: fmt.Sprintf("the consumer has not caught up since %s, and the broker drops messages after %v. Some since then may be gone: raise %s",
			caughtUp.UTC().Format(time.RFC3339), retention, setting),
	}
}

// hourlyID returns an id that all reports of a loss in the current hour share.
func hourlyID(kind, what string) string {
	return fmt.Sprintf("%s %s %d", kind, what, time.Now().Truncate(time.Hour).Unix())
}
