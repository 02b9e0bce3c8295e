package track

import (
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// Undecided returns a source's warning about those of its positions that wait for an operator, or nil.
func Undecided(positions ...position.Position) error {
	var topics []string
	for _, p := range positions {
		if p.Waits() && !slices.Contains(topics, p.Topic) {
			topics = append(topics, p.Topic)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	where := fmt.Sprintf("%q", topics[0])
	flags := "--topic " + shell.Quote(topics[0])
	if len(topics) > 1 {
		where = fmt.Sprint(len(topics), " topics (see `outbox positions`)")
		flags = "--all"
	}
	return fmt.Errorf("another program or tool has moved the group ahead in %s, so the receiver waits. "+
		"If the messages in between are handled or unwanted, run %s. "+
		"To handle them, or after a restore of the database, run %s", where, shell.Suggest("skip", flags), shell.Suggest("reread", flags))
}
