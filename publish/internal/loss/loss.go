// Package loss describes the losses that sources of several brokers report.
package loss

import (
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/receive"
)

// Shared is the loss of a consumer that shares its position at the broker with another. What names the position, such as
// `group "billing"`. While that goes on, it is a new loss each day.
func Shared(topic, what string) receive.Loss {
	return receive.Loss{
		ID: fmt.Sprint("shared ", what, " ", time.Now().UTC().Format(time.DateOnly)), Topic: topic,
		Reason: fmt.Sprintf("another consumer also uses the %s, so each gets only some messages: stop the other one, or give it its own name", what),
	}
}

// Vanished is the loss of a consumer whose position at the broker is gone. The source goes on from the time resume.
func Vanished(topic, what string, resume time.Time) receive.Loss {
	from := resume.UTC().Format(time.RFC3339)
	return receive.Loss{
		ID: fmt.Sprint("vanished ", what, " ", resume.UnixNano()), Topic: topic,
		Reason: fmt.Sprintf("the %s has vanished. The receiver goes on from %s, because it has stored the older messages. "+
			"It cannot see whether the broker has dropped newer ones", what, from),
	}
}
