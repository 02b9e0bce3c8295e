package operate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
)

// A repair shows a selection, and applies it unless this is a dry run.
type repair struct {
	selection *outbox.Selection
	by        actor
	dryRun    bool
	done      string   // such as "discarded"
	split     bool     // the filter names several states, so the reply counts each
	whyNone   string   // ends the text if nothing is selected
	notes     []string // the command's own, besides those of the selection
	// ofPublished is told if a replay takes published messages.
	ofPublished string
}

// run tells the notes before it changes anything.
func (r repair) run(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
	known := r.selection.Notes()
	notes := tell(p, o, slices.Concat(r.notes, known))
	selected := r.selection.Len()
	tellOthersIf(ctx, p, o, selected == 0)
	if r.dryRun {
		return r.reply("would be "+r.done, selected, selected, notes), nil
	}
	operator, err := r.by.as(o)
	if err != nil {
		return scope.Reply{}, err
	}
	n, err := operator.Apply(ctx, r.selection)
	p.Progress().Clear()
	notes = append(notes, tell(p, o, r.selection.Notes()[len(known):])...)
	if err != nil {
		return scope.Reply{}, fmt.Errorf("%w (at least %s %s before)", err, cli.Messages(n), r.done)
	}
	return r.reply(r.done, n, selected, notes), nil
}

func (r repair) reply(done string, n, selected int, notes []string) scope.Reply {
	text := cli.Messages(n) + " " + done
	result := map[string]any{strings.ReplaceAll(done, " ", "_"): n}
	switch {
	case selected == 0:
		text += r.whyNone
	case n < selected:
		text += fmt.Sprintf(" of %d selected: the others changed meanwhile", selected)
		result["selected"] = selected
	case r.dryRun && r.split:
		text += ": " + countsText(r.selection.States())
		result["states"] = r.selection.States()
	}
	if r.selection != nil {
		addEffects(result, r.selection)
	}
	if len(notes) > 0 {
		result["notes"] = notes
	}
	return scope.Reply{JSON: result, Text: text + "\n", Cells: []string{text}, Weight: n}
}

// addEffects adds to a result those of a selection's further counts that are not zero.
func addEffects(result map[string]any, s *outbox.Selection) {
	if n := s.EditedBefore(); n > 0 {
		result["edited_before"] = n
	}
	order := s.Order()
	if order.Released > 0 {
		result["released"] = order.Released
	}
	if order.OvertakenKeys > 0 {
		result["overtaken_keys"] = order.OvertakenKeys
	}
	if order.Incomplete {
		result["order_incomplete"] = true
	}
}

// countsText formats counts by state as "2 held, 1 shelved".
func countsText(states map[string]int) string {
	var parts []string
	for _, state := range slices.Sorted(maps.Keys(states)) {
		parts = append(parts, fmt.Sprint(states[state], " ", state))
	}
	return strings.Join(parts, ", ")
}

// tell prints notes on standard error, and returns them as printed.
func tell(p *cli.Process, o *database.Opened, notes []string) (told []string) {
	for _, note := range notes {
		note = o.Address(note)
		p.Tell("%s\n", note)
		told = append(told, note)
	}
	return told
}
