package bench

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// Row is one comparison.
type Row struct {
	Measure string `json:"measure"`
	// Case describes the parameters, and Against the baseline.
	Case    string `json:"case"`
	Against string `json:"against,omitempty"`
	Unit    string `json:"unit"`
	// LessIsBetter reports whether smaller figures are better.
	LessIsBetter bool   `json:"less_is_better,omitempty"`
	Ours         Figure `json:"ours"`
	// Baseline and Ratio are missing if the row has no baseline. Ratio is our figure divided by the
	// baseline's, round by round.
	Baseline *Figure `json:"baseline,omitempty"`
	Ratio    *Figure `json:"ratio,omitempty"`
	// Target is the text of the caller's goal for this row, and Met is "yes" or "no". Both are empty
	// if Baseline.Goals has no goal for it.
	Target string `json:"target"`
	Met    string `json:"met"`
	Note   string `json:"note,omitempty"`
}

// Report is the result of a run.
type Report struct {
	// Engine is the baseline's name, and Server the server's reported name and version.
	Engine   string  `json:"engine"`
	Server   string  `json:"server"`
	Program  string  `json:"program"`
	Machine  Machine `json:"machine"`
	Settings []Value `json:"settings"`
	// NotDurable lists the settings that keep commits from surviving a crash. If there are any, the
	// figures mean little.
	NotDurable []string      `json:"not_durable,omitempty"`
	Began      time.Time     `json:"began"`
	Took       time.Duration `json:"took"`
	Seed       uint64        `json:"seed"`
	Scale      string        `json:"scale"`
	Rounds     int           `json:"rounds"`
	Rows       []Row         `json:"rows"`
	Charts     []Chart       `json:"charts,omitempty"`
	// Failed lists the measures that could not be taken, each with its reason.
	Failed []Failure `json:"failed,omitempty"`
	Notes  []string  `json:"notes,omitempty"`
}

// Value is a server setting and the value that the run found.
type Value struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Failure is a measure that could not be taken.
type Failure struct {
	Measure string `json:"measure"`
	Reason  string `json:"reason"`
}

// WriteMarkdown writes the report without a heading, targets or DSN. chart is an optional link
// to the chart. It fails only if w does.
func (r Report) WriteMarkdown(w io.Writer, chart string) error {
	var b strings.Builder
	if len(r.NotDurable) > 0 {
		fmt.Fprintf(&b, "**Commits were not durable** (%s): do not compare these figures with others.\n\n", cell(strings.Join(r.NotDurable, "; ")))
	}
	if r.Scale == "tiny" {
		b.WriteString("**Taken at the scale tiny, which only tries that everything works**: these figures mean nothing.\n\n")
	}
	if chart != "" {
		fmt.Fprintf(&b, "![How figures grow on %s](%s)\n\n", cell(r.Server), chart)
	}
	b.WriteString("| measure | case | ours | baseline | ratio |\n|---|---|---:|---:|---:|\n")
	for _, row := range r.Rows {
		base, ratio := "", ""
		if row.Baseline != nil {
			base = fmt.Sprintf("%s (%s)", trial.Number(row.Baseline.Median), cell(row.Against))
		}
		if row.Ratio != nil {
			ratio = fmt.Sprintf("%s (%s)", row.Ratio, row.Ratio.Range())
		}
		name := row.Case
		if row.Note != "" {
			name += "; " + row.Note
		}
		fmt.Fprintf(&b, "| %s | %s | %s %s | %s | %s |\n", cell(row.Measure), cell(name),
			trial.Number(row.Ours.Median), cell(row.Unit), base, ratio)
	}
	for _, f := range r.Failed {
		fmt.Fprintf(&b, "\n%s could not be measured: %s\n", cell(f.Measure), cell(f.Reason))
	}
	b.WriteString("\nRatios are ours divided by the baseline's, the median of the rounds with the smallest and the largest.\n\n")
	lines := [][2]string{
		{"Server", r.Server},
		{"Program", r.Program},
		{"Machine", r.Machine.String()},
		{"Scale", fmt.Sprintf("%s, %d rounds, seed %d", r.Scale, r.Rounds, r.Seed)},
		{"Began", fmt.Sprintf("%s, took %v", r.Began.Format(time.RFC3339), r.Took.Round(time.Second))},
	}
	var settings []string
	for _, s := range r.Settings {
		settings = append(settings, s.Name+" = "+s.Value)
	}
	lines = append(lines, [2]string{"Settings", strings.Join(settings, ", ")})
	for _, n := range r.Notes {
		lines = append(lines, [2]string{"Note", n})
	}
	for _, l := range lines {
		fmt.Fprintf(&b, "- %s: %s\n", l[0], cell(l[1]))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// Splice puts a section into a document, between the markers
//
//	<!-- bench NAME -->
//	<!-- /bench NAME -->
//
// If they are missing, it adds them at the end, under a heading. It changes nothing else.
func Splice(document, name, section string) (string, error) {
	begin, end := "<!-- bench "+name+" -->\n", "<!-- /bench "+name+" -->"
	before, rest, ok := strings.Cut(document, begin)
	if !ok {
		if strings.Contains(document, end) {
			return "", fmt.Errorf("the marker %q is missing", strings.TrimSpace(begin))
		}
		if document != "" {
			document = strings.TrimRight(document, "\n") + "\n\n"
		}
		return document + "## " + name + "\n\n" + begin + section + end + "\n", nil
	}
	_, after, ok := strings.Cut(rest, end)
	if !ok {
		return "", fmt.Errorf("the marker %q is missing", end)
	}
	return before + begin + section + end + after, nil
}

// cell makes text fit in one table cell or line.
func cell(s string) string {
	return strings.NewReplacer("|", `\|`, "\r", " ", "\n", " ", "<", "&lt;").Replace(s)
}

// String formats the median.
func (f Figure) String() string { return trial.Number(f.Median) }

// Range formats the smallest and the largest sample.
func (f Figure) Range() string { return trial.Number(f.Low) + "–" + trial.Number(f.High) }
