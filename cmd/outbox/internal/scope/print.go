package scope

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// print writes the JSON of r, or else the table and the text of r. The reply r summarizes the outcomes in all.
func (j Job) print(ctx context.Context, out *output, r Reply, table, all []Outcome) error {
	r.Text = cli.EscapedLines(r.Text) // but not the end, which may be a raw payload
	if j.End != nil {
		text, err := j.End(all)
		if err != nil {
			return err
		}
		r.Text += text
	}
	if ctx.Err() != nil { // an interrupt has ended the job, and its results are still wanted
		ctx = context.WithoutCancel(ctx)
	}
	if j.AsJSON {
		return out.brokenOff(out.json(ctx, r.JSON, all))
	}
	if err := out.table(ctx, table); err != nil {
		return out.brokenOff(err)
	}
	return out.write([]byte(r.Text))
}

// outcomeJSON is one outbox in the JSON output for a shop.
type outcomeJSON struct {
	Name   string `json:"name"`
	Engine string `json:"engine"`
	State  string `json:"state"`
	Error  string `json:"error,omitempty"`
	// Result is what the command prints for a single outbox.
	Result any `json:"result,omitempty"`
}

// printShop prints the outcomes side by side, worst first, and returns the command's error.
func (j Job) printShop(ctx context.Context, out *output, all []Outcome) error {
	slices.SortStableFunc(all, worstFirst)
	list := make([]outcomeJSON, len(all))
	for i, o := range all {
		list[i] = outcomeJSON{Name: o.name, Engine: o.engine, State: o.State, Result: o.JSON}
		if o.Failed() {
			list[i].Error = o.err.Error()
		}
	}
	r := Reply{JSON: map[string]any{"outboxes": list}}
	if j.List == nil {
		r.Rows, r.Text = j.summary(all, cli.IsTerminal(out.w))
		if len(all) == 1 && all[0].Rows != nil { // with a single outbox, there is room for details
			o := all[0]
			r.Rows, r.Text = append([][]string{{"outbox", o.name}, {"state", o.State}}, o.Rows...), ""
		}
	} else {
		r.Text = joinTexts(all)
		if len(j.List) > 0 {
			out.heading = append([]string{"OUTBOX", "ENGINE"}, j.List...)
		}
	}
	table := all
	if j.ByTime {
		r.Rows = newestFirst(all)
	}
	if j.ByTime || j.List == nil {
		table = []Outcome{{Reply: r}}
	}
	return errors.Join(j.print(ctx, out, r, table, all), verdict(all, j.List != nil))
}

func worstFirst(a, b Outcome) int {
	switch {
	case a.Failed() && b.Failed():
		return strings.Compare(a.State, b.State)
	case a.Failed():
		return -1
	case b.Failed():
		return 1
	}
	return cmp.Or(cmp.Compare(b.Weight, a.Weight), statusreport.Compare(a.Condition, b.Condition))
}

// joinTexts returns the texts of all outboxes.
func joinTexts(all []Outcome) string {
	var more strings.Builder
	for _, o := range all {
		more.WriteString(o.Text)
	}
	return strings.ReplaceAll(more.String(), "\n\n", "\n")
}

// newestFirst merges the rows of all outboxes by their first cell, a time.
func newestFirst(all []Outcome) (rows [][]string) {
	for _, o := range all {
		for _, row := range o.Rows {
			rows = append(rows, append([]string{o.name, o.engine}, row...))
		}
	}
	slices.SortStableFunc(rows, func(a, b []string) int { return strings.Compare(b[2], a[2]) })
	return rows
}

// screenRows is how many outboxes a terminal shows before it omits those with nothing to report.
const screenRows = 20

// summary returns a table of the outboxes and a line that counts them by state.
func (j Job) summary(all []Outcome, terminal bool) (rows [][]string, text string) {
	rows = [][]string{slices.Concat([]string{"OUTBOX", "ENGINE", "STATE"}, j.Columns, []string{"NOTE"})}
	var states []string
	counts, hidden := make(map[string]int), 0
	for i, o := range all {
		counts[o.State]++
		if counts[o.State] == 1 {
			states = append(states, o.State)
		}
		if terminal && i >= screenRows && o.State == statusreport.OK && o.Weight == 0 {
			hidden++
			continue
		}
		if o.Cells == nil {
			if o.Failed() {
				o.Text = o.err.Error()
			}
			o.Cells = append(slices.Repeat([]string{"-"}, len(j.Columns)), cli.Escaped(oneLine(o.Text)))
		}
		rows = append(rows, append([]string{o.name, cmp.Or(o.engine, "-"), o.State}, o.Cells...))
	}
	if hidden > 0 {
		text = fmt.Sprintf("and %d more with nothing to report; a pipe gets them all\n", hidden)
	}
	for i, state := range states {
		states[i] = fmt.Sprintf("%d %s", counts[state], state)
	}
	return rows, fmt.Sprintf("%s\n%s: %s\n", text, cli.Outboxes(len(all)), cmp.Or(strings.Join(states, ", "), "no schema matches"))
}

// verdict returns an error if a job failed or had a finding. With causes, it names the first few.
func verdict(all []Outcome, causes bool) (finding error) {
	var details strings.Builder
	failed := 0
	for _, o := range all {
		if !o.Failed() {
			finding = cmp.Or(finding, o.err)
			continue
		}
		failed++
		if causes && failed <= screenRows {
			fmt.Fprintf(&details, "\n  %s (%s): %s: %s", cli.Printable(o.name), cmp.Or(o.engine, "-"), o.State, cli.Escaped(oneLine(o.err.Error())))
		}
	}
	if failed == 0 {
		return finding
	}
	return fmt.Errorf("failed for %d of %s%s", failed, cli.Outboxes(len(all)), &details)
}

var lineBreaks = strings.NewReplacer(":\n\t", ": ", "\n\t", "; ", "\n", "; ")

func oneLine(text string) string { return lineBreaks.Replace(strings.TrimSpace(text)) }

// IfNoRows returns a function for Job.End that prints a line if no outbox listed anything.
func IfNoRows(line string) func([]Outcome) (string, error) {
	return func(all []Outcome) (string, error) {
		if slices.ContainsFunc(all, Outcome.Listed) {
			return "", nil
		}
		if slices.ContainsFunc(all, Outcome.Failed) {
			return line + ", among the outboxes that answered\n", nil
		}
		return line + "\n", nil
	}
}
