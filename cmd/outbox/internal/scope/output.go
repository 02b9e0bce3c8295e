package scope

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
)

// An output writes a job's table or JSON in parts.
type output struct {
	w            io.Writer
	asJSON, shop bool
	heading      []string
	stash        stash

	begun   bool // something is written
	columns cli.Columns
	rows    [][]string // not written yet
	size    int        // of rows, in bytes
}

// indent returns the indentation of a list's messages in the JSON.
func (o *output) indent() string {
	if o.shop {
		return strings.Repeat("  ", 5) // the document, outboxes, an outbox, result, messages
	}
	return strings.Repeat("  ", 2)
}

// early prints the block of a single outbox's list that goes on.
func (o *output) early(l *List) error {
	if !o.asJSON {
		return o.addLines(nil, l.block.Bytes())
	}
	if !o.begun {
		parts, err := aroundLists(l.Fields)
		if err == nil {
			err = o.write(parts[0])
		}
		if err != nil {
			return err
		}
	}
	return o.write(l.block.Bytes())
}

// aroundLists returns the JSON of v, cut at each list that is not empty.
func aroundLists(v any) ([][]byte, error) {
	var text bytes.Buffer
	err := cli.WriteJSON(&text, v)
	return bytes.Split(text.Bytes(), []byte(listMark)), err
}

// json prints the rest of v, which holds the JSON of all outcomes in their order.
func (o *output) json(ctx context.Context, v any, all []Outcome) error {
	parts, err := aroundLists(v)
	if err == nil && !o.begun {
		err = o.write(parts[0])
	}
	for _, outcome := range all {
		if err != nil || outcome.JSON == nil || outcome.list.Len() == 0 {
			continue
		}
		parts = parts[1:]
		if err = outcome.list.blocks(ctx, o.write); err == nil {
			err = o.write(parts[0])
		}
	}
	return err
}

// table prints the rest of the outcomes' lists, each followed by its further rows.
func (o *output) table(ctx context.Context, all []Outcome) error {
	for _, outcome := range all {
		var lead []string
		if outcome.name != "" {
			lead = []string{outcome.name, outcome.engine}
		}
		if outcome.list != nil {
			if err := outcome.list.blocks(ctx, func(block []byte) error { return o.addLines(lead, block) }); err != nil {
				return err
			}
		}
		for _, row := range outcome.Rows {
			o.rows = append(o.rows, slices.Concat(lead, row))
		}
	}
	return o.flush()
}

// addLines adds the rows of a block to the table, each after the cells in lead.
func (o *output) addLines(lead []string, block []byte) error {
	for line := range strings.Lines(string(block)) {
		o.rows = append(o.rows, slices.Concat(lead, strings.Split(strings.TrimSuffix(line, "\n"), "\t")))
	}
	if o.size += len(block); o.size < blockBytes {
		return nil
	}
	return o.flush()
}

// flush writes the rows that wait. A table without rows has no heading.
func (o *output) flush() error {
	rows := o.rows
	if len(rows) == 0 {
		return nil
	}
	if !o.begun && len(o.heading) > 0 {
		rows = slices.Insert(rows, 0, slices.Clone(o.heading))
	}
	o.begun, o.rows, o.size = true, nil, 0
	return o.columns.Write(o.w, rows)
}

func (o *output) write(text []byte) error {
	o.begun = true
	_, err := o.w.Write(text)
	return err
}

// brokenOff returns err. If that has ended the output early, it says so there, since a script may ignore the exit code.
func (o *output) brokenOff(err error) error {
	if err != nil && o.begun {
		_ = o.write([]byte("\nthe list is incomplete\n")) // err matters more
	}
	return err
}
