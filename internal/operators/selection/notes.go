package selection

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

// This file words what a person should know before a command.

// Notes is a list of sentences.
type Notes []string

// Count adds a note about n things, unless n is 0. The format's first verb gets the number and the noun.
func (l *Notes) Count(n int, noun, format string) {
	if n > 0 {
		*l = append(*l, fmt.Sprintf(format, count(n, noun)))
	}
}

func count(n int, noun string) string {
	if n > 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// Some adds a note about n of the selected messages, unless n is 0.
func (l *Notes) Some(n int, text string) {
	if n > 0 {
		*l = append(*l, fmt.Sprint(n, " of the messages ", text))
	}
}

const nameLoss = "name it with --id or --type " + frozen.LostType

// WaitingNotes returns the notes of a requeue or a discard.
func (c *Counts) WaitingNotes() (notes Notes) {
	notes.Count(c.Losses, "notice", "this takes %s of a loss, and ends that alarm; that brings nothing back, so take the notice's other steps first")
	notes.Count(c.Spared.Losses, "notice", "this spares %s of a loss: once you have taken its steps, discard the notice, and "+nameLoss)
	notes.Count(c.Spared.Erased, "erased message", "this leaves out %s, whose content is gone: only a discard helps")
	notes.Count(c.Spared.Final, "oversized or refused message", "this leaves out %s, which neither a requeue nor an edit can help: "+frozen.FinalAdvice)
	notes.Count(c.Spared.Overtaken, "undecodable message", "this leaves out %s whose key has gone on, or may have: --reorder requeues those too, behind the newer ones")
	notes.Count(c.OtherParts, "further part", "this also takes %s, because an oversized message is discarded whole")
	return notes
}

// DiscardNotes returns the further notes of a discard with these counts.
func (o Order) DiscardNotes(c *Counts) (notes Notes) {
	advice := ": outbox edit, with a message's id, corrects its payload in its place"
	if c.Final == c.Len {
		advice = ""
	}
	notes.Count(o.Released, "newer message", "this releases %s of the same keys, and no undo or corrected copy can precede one that is delivered"+advice)
	if o.Doubt != "" {
		notes = append(notes, "cannot know how many newer messages this releases in all, because "+o.Doubt)
	}
	return notes
}

// Notes returns the notes of a replay or an undo. Run may add one.
func (p *Plan) Notes() (notes Notes) {
	notes.Count(p.Order.Overtaken, "key", "delivery has gone on in %s, so messages would arrive out of order, after newer ones")
	if p.Order.Doubt != "" {
		note := "cannot know all the keys that have gone on, because " + p.Order.Doubt + ": messages may arrive out of order"
		if len(p.q.IDs) > 0 && p.Order.Doubt == doubtSize {
			note += "; outbox find, with a message's key, lists the newer ones"
		}
		notes = append(notes, note)
	}
	notes.Count(p.waiting, "waiting message", "this includes %s of the same keys, to be delivered now and again behind the copies, so that no key ends in an old state")
	notes.Count(p.Spared.Overtaken, "message", "this leaves out %s for that reason: --reorder sends those too")
	if len(p.Types) > 0 {
		notes = append(notes, "the handlers of these types run again, and each must bear that, as docs/operate/replays.md shows: "+p.Types.String())
	}
	notes.Count(p.Spared.Expired, "expired message", "this leaves out %s: to send one anyway, give its --id to outbox replay")
	notes.Count(p.Spared.Losses, "notice", "this leaves out %s of a loss: to raise an alarm again, "+nameLoss)
	if p.q.Outcome == dialect.Discarded {
		notes.Count(p.States[dialect.Expired], "expired message", "this also sends %s: outbox undo leaves those out")
	}
	notes.Count(p.Losses, "notice", "this brings back %s of a loss, and that alarm")
	if p.Racing {
		notes.Count(p.Unpaused, "message", "the topic and type of %s are not paused, so relays may send newer messages of the same key meanwhile, "+
			"and older ones twice: outbox pause, with their topic and --wait, stops those that still wait")
	}
	notes.Some(p.Delayed, "will be scheduled again, for the original due time")
	notes.Some(p.CameDue, "came due while discarded, and may arrive out of order: a scheduled message follows all that its key has by now")
	notes.Some(p.Undated, "may go out early: they were discarded while scheduled, and no due time is stored, so a replay sends them now")
	notes.Some(p.Late, "were left out, because their keys may have gone on since the selection")
	return notes
}

// String lists the types with their counts.
func (t Types) String() string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(t)) {
		if name != "" {
			list = append(list, fmt.Sprintf("%q (%d)", name, t[name]))
		}
	}
	if t[""] > 0 {
		list = append(list, fmt.Sprintf("others (%d)", t[""]))
	}
	return strings.Join(list, ", ")
}
