package scope

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// print writes r, which summarizes the outcomes in all.
func (j Job) print(w io.Writer, r Reply, all []Outcome) error {
	r.Text = cli.EscapedLines(r.Text) // but not the end, which may be a raw payload
	if j.End != nil {
		text, err := j.End(all)
		if err != nil {
			return err
		}
		r.Text += text
	}
	if j.AsJSON {
		return cli.WriteJSON(w, r.JSON)
	}
	if len(j.List) > 0 && len(r.Rows) > 0 {
		r.Rows = slices.Insert(r.Rows, 0, j.List)
	}
	if err := cli.Table(w, r.Rows); err != nil {
		return err
	}
	_, err := io.WriteString(w, r.Text)
	return err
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
func (j Job) printShop(p *cli.Process, all []Outcome) error {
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
		r.Rows, r.Text = j.summary(all, cli.IsTerminal(p.Stdout))
		if len(all) == 1 && all[0].Rows != nil { // with a single outbox, there is room for details
			o := all[0]
			r.Rows, r.Text = append([][]string{{"outbox", o.name}, {"state", o.State}}, o.Rows...), ""
		}
	} else {
		r.Rows, r.Text = j.merged(all)
		if len(j.List) > 0 {
			j.List = append([]string{"OUTBOX", "ENGINE"}, j.List...)
		}
	}
	return errors.Join(j.print(p.Stdout, r, all), verdict(all, j.List != nil))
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

// merged returns the rows and texts of all outboxes.
func (j Job) merged(all []Outcome) (rows [][]string, text string) {
	var more strings.Builder
	for _, o := range all {
		for _, row := range o.Rows {
			rows = append(rows, append([]string{o.name, o.engine}, row...))
		}
		more.WriteString(o.Text)
	}
	if j.ByTime {
		slices.SortStableFunc(rows, func(a, b []string) int { return strings.Compare(b[2], a[2]) })
	}
	return rows, strings.ReplaceAll(more.String(), "\n\n", "\n")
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
		if slices.ContainsFunc(all, func(o Outcome) bool { return len(o.Rows) > 0 }) {
			return "", nil
		}
		if slices.ContainsFunc(all, Outcome.Failed) {
			return line + ", among the outboxes that answered\n", nil
		}
		return line + "\n", nil
	}
}
