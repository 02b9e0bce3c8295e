package conformance

import (
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"
	"time"
)

// program returns the version of this module and of Go.
func program() string {
	const module = "github.com/outbox-suite/outbox"
	version := "(unknown version)"
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range append(info.Deps, &info.Main) {
			if m.Path == module && m.Version != "" {
				version = m.Version
			}
		}
	}
	return fmt.Sprintf("%s %s, %s, %s/%s", module, version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// Counts returns how many results there are of each status.
func (r Report) Counts() map[Status]int {
	counts := make(map[Status]int)
	for _, res := range r.Results {
		counts[res.Status]++
	}
	return counts
}

// WriteMarkdown writes the conclusion, the verdicts, the warnings, the failures and what was left out. The scenarios that
// passed and the versions follow. The report holds no DSN.
func (r Report) WriteMarkdown(w io.Writer) error {
	_, err := io.WriteString(w, r.markdown(r.Conclusion()))
	return err
}

func (r Report) markdown(conclusion string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Conformance of %s\n\n%s\n\n", cell(r.Server), conclusion)
	b.WriteString("| guarantee | verdict | scenarios |\n|---|---|---|\n")
	for _, v := range r.verdicts() {
		fmt.Fprintf(&b, "| %s | **%s** | %s |\n", v.Guarantee, v.Outcome, cell(v.Reason))
	}
	r.writeOutcome(&b)
	r.writeSettings(&b)
	r.writeFailures(&b)
	r.writeGaps(&b)
	r.writePassed(&b)
	fmt.Fprintf(&b, "\nVersions: %s; %s\n", cell(r.Program), cell(r.Server))
	return b.String()
}

// writeOutcome sums the run up in one line.
func (r Report) writeOutcome(b *strings.Builder) {
	n := r.Counts()
	verdict := "every promise that was tried held"
	switch {
	case n[Failed] > 0:
		verdict = fmt.Sprintf("%d of %d scenarios failed", n[Failed], len(r.Results))
	case n[Known] > 0:
		verdict = "only the known failures occurred"
	case n[Inconclusive] > 0:
		verdict = fmt.Sprintf("no promise was broken, but %d of %d scenarios were inconclusive", n[Inconclusive], len(r.Results))
	case n[Passed] == 0:
		verdict = "nothing was tried"
	}
	if len(r.Results) < r.Chosen {
		verdict = fmt.Sprintf("ended early, with %d of %d scenarios done: %s", len(r.Results), r.Chosen, verdict)
	}
	fmt.Fprintf(b, "\n**%s**: %d passed, %d failed, %d known to fail, %d skipped",
		capitalized(verdict), n[Passed], n[Failed], n[Known], n[Skipped])
	if n[Inconclusive] > 0 {
		fmt.Fprintf(b, ", %d inconclusive", n[Inconclusive])
	}
	b.WriteString(".\n\n")
}

// writeSettings lists the warnings, and how the run was made.
func (r Report) writeSettings(b *strings.Builder) {
	for _, warning := range r.Warnings {
		fmt.Fprintf(b, "- Warning: %s\n", cell(warning))
	}
	load := "full"
	if r.Short {
		load = "short"
	}
	for _, line := range [][2]string{
		{"Engine", r.Engine},
		{"Server", r.Server},
		{"Program", r.Program},
		{"Began", r.Began.Format(time.RFC3339)},
		{"Took", r.Took.Round(time.Second).String()},
		{"Seed", fmt.Sprint(r.Seed)},
		{"Loads", load},
	} {
		fmt.Fprintf(b, "- %s: %s\n", line[0], cell(line[1]))
	}
	if len(r.Durability) > 0 {
		fmt.Fprintf(b, "- Durability: %s\n", cell(strings.Join(r.Durability, ", ")))
	}
	if r.MovesTo != "" {
		fmt.Fprintf(b, "- Moves to: %s\n", cell(r.MovesTo))
	}
}

// writeFailures gives a section to each scenario that ran and did not pass.
func (r Report) writeFailures(b *strings.Builder) {
	for _, status := range []Status{Failed, Known, Inconclusive} {
		for _, res := range r.Results {
			if res.Status != status {
				continue
			}
			fmt.Fprintf(b, "\n## %s: %s\n\n%s\n", capitalized(string(status)), res.Name, fenced(res.String()))
			if status != Inconclusive && res.Reason != "" {
				fmt.Fprintf(b, "\nKnown cause: %s\n", cell(res.Reason))
			}
			if len(res.Notes) > 0 {
				fmt.Fprintf(b, "\n%s\n", fenced(strings.Join(res.Notes, "\n")))
			}
		}
	}
}

// writeGaps lists the scenarios that were skipped or left something out. Those with the same reason share a row.
func (r Report) writeGaps(b *strings.Builder) {
	var rows []string
	names := make(map[string][]string)
	for _, res := range r.Results {
		var row string
		switch {
		case res.Status == Skipped && res.NotApplicable:
			row = "not applicable | " + cell(res.Reason)
		case res.Status == Passed && res.NotApplicable:
			row = "a part is not applicable | " + cell(res.Reason)
		case res.Status == Skipped:
			row = "skipped | " + cell(res.advice())
		case res.Status == Passed && res.Reason != "":
			row = "incomplete | " + cell(res.advice())
		default:
			continue
		}
		if names[row] == nil {
			rows = append(rows, row)
		}
		names[row] = append(names[row], cell(res.Name))
	}
	if len(rows) > 0 {
		b.WriteString("\n## Not tried\n\n| scenarios | outcome | why |\n|---|---|---|\n")
	}
	for _, row := range rows {
		fmt.Fprintf(b, "| %s | %s |\n", strings.Join(names[row], ", "), row)
	}
}

// writePassed writes a folded table of the scenarios that passed.
func (r Report) writePassed(b *strings.Builder) {
	if r.Counts()[Passed] == 0 {
		return
	}
	b.WriteString("\n## Passed\n\n<details><summary>Promises and measurements</summary>\n\n")
	b.WriteString("| scenario | outcome | took | promise | notes |\n|---|---|---:|---|---|\n")
	for _, res := range r.Results {
		if res.Status == Passed {
			fmt.Fprintf(b, "| %s | %s | %v | %s | %s |\n", cell(res.Name), res.Status, res.Took.Round(time.Millisecond),
				cell(res.Promise), cell(strings.Join(res.Notes, "; ")))
		}
	}
	b.WriteString("\n</details>\n")
}

func capitalized(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

// cell escapes text for a table cell.
func cell(text string) string {
	return strings.NewReplacer("|", `\|`, "\r", " ", "\n", " ", "<", "&lt;").Replace(text)
}

// fenced wraps any text in a code fence.
func fenced(text string) string {
	fence := "```"
	for strings.Contains(text, fence) {
		fence += "`"
	}
	return fence + "text\n" + text + "\n" + fence
}
