package prove

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/conformance"
)

// longestSilence is the longest time between two lines of output when there is no terminal.
const longestSilence = 30 * time.Second

// suitePrinter shows a conformance run as it goes. It is safe for concurrent use.
type suitePrinter struct {
	p *cli.Process
	// results gets a line for each scenario that ends.
	results      io.Writer
	total, width int
	line         *cli.ProgressLine

	mu      sync.Mutex
	done    int
	running map[string]*runningScenario
	silence *time.Timer // nil on a terminal, and after close
}

type runningScenario struct {
	began time.Time
	how   string
}

// newSuitePrinter returns a printer for the named scenarios. With asJSON, it leaves standard
// output to the report.
func newSuitePrinter(p *cli.Process, names []string, asJSON bool) *suitePrinter {
	s := &suitePrinter{p: p, line: p.Progress(), results: p.Stdout, total: len(names), running: make(map[string]*runningScenario)}
	if asJSON {
		s.results = p.Stderr
	}
	for _, name := range names {
		s.width = max(s.width, len(name))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.line.Visible() {
		s.showCount()
	} else {
		s.silence = time.AfterFunc(longestSilence, s.breakSilence)
	}
	return s
}

func (s *suitePrinter) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.line.Clear()
	if s.silence != nil {
		s.silence.Stop()
		s.silence = nil
	}
}

func (s *suitePrinter) warn(warning string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.line.Clear()
	_, _ = fmt.Fprintf(s.results, "warning: %s\n", cli.Printable(warning)) // the first result notices a closed output
}

func (s *suitePrinter) start(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running[name] = &runningScenario{began: time.Now()}
	s.showCount()
}

// showCount updates the terminal's line. It names the oldest running scenario.
func (s *suitePrinter) showCount() {
	oldest := ""
	for name, r := range s.running {
		if oldest == "" || r.began.Before(s.running[oldest].began) {
			oldest = name
		}
	}
	s.line.Show("%d of %d scenarios done … %s", s.done, s.total, oldest)
}

func (s *suitePrinter) progress(name, how string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.running[name]; r != nil {
		r.how = how
		s.line.Show("%s: %s", name, how)
	}
}

// result prints a scenario's line, followed by details if the scenario needs attention.
func (s *suitePrinter) result(r conformance.Result) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.running, r.Name)
	s.done++
	text := fmt.Sprintf("%-12s  %-*s  %9s  %*d of %d", r.Status, s.width, r.Name, r.Took.Round(time.Millisecond),
		len(fmt.Sprint(s.total)), s.done, s.total)
	remedies := slices.DeleteFunc(slices.Clone(r.Remedies), takesGo)
	switch {
	case r.Status == conformance.Failed || r.Status == conformance.Inconclusive:
		text += "\n" + r.String()
	case r.NotApplicable && r.Status == conformance.Skipped:
		text += "  not applicable: " + r.Reason
	case len(remedies) > 0:
		text += "  " + r.Reason + ": " + strings.Join(remedies, "; ")
	case r.Reason != "":
		text += "  " + r.Reason
	}
	s.line.Clear()
	_, err := fmt.Fprintln(s.results, text)
	s.showCount()
	if s.silence != nil {
		s.silence.Reset(longestSilence)
	}
	return err
}

// takesGo reports whether only a program in Go can follow a remedy.
func takesGo(remedy string) bool { return strings.HasSuffix(remedy, " in Go") }

// breakSilence prints which scenarios are running.
func (s *suitePrinter) breakSilence() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.silence == nil {
		return
	}
	var all []string
	for _, name := range slices.Sorted(maps.Keys(s.running)) {
		r := s.running[name]
		text := fmt.Sprintf("%s for %v", name, time.Since(r.began).Round(time.Second))
		if r.how != "" {
			text += " (" + r.how + ")"
		}
		all = append(all, text)
	}
	if len(all) == 0 {
		s.p.Tell("waiting for the server\n")
	} else {
		s.p.Tell("%d of %d done; running %s\n", s.done, s.total, strings.Join(all, ", "))
	}
	s.silence.Reset(longestSilence)
}

// advised appends advice to the reason of an inconclusive result.
func advised(r conformance.Result, parallel int) conformance.Result {
	if r.Status != conformance.Inconclusive {
		return r
	}
	if r.TimedOut {
		r.Reason += "; raise --timeout"
	} else {
		r.Reason += "; allow the user more connections or longer timeouts"
	}
	if parallel != 1 {
		r.Reason += ", or lower --parallel"
	}
	return r
}

// summary returns the last lines of a run.
func summary(report conformance.Report, shown conformance.Summary) string {
	n := report.Counts()
	counts := fmt.Sprintf("%d passed, %d failed, %d skipped", n[conformance.Passed], n[conformance.Failed], n[conformance.Skipped])
	if n[conformance.Inconclusive] > 0 {
		counts += fmt.Sprintf(", %d inconclusive", n[conformance.Inconclusive])
	}
	server := cli.Printable(report.Server)
	var b strings.Builder
	fmt.Fprintf(&b, "\n%s, %s: %s in %v (seed %d)\n%s on %s\n",
		report.Engine, server, counts, report.Took.Round(time.Second), report.Seed, cli.VersionLine(), server)
	if len(report.Durability) > 0 {
		fmt.Fprintln(&b, "durability:", cli.Printable(strings.Join(report.Durability, ", ")))
	}
	b.WriteString("\n")
	if len(report.Warnings) > 0 {
		b.WriteString("The warnings at the top limit these verdicts.\n")
	}
	for _, v := range shown.Verdicts {
		fmt.Fprintln(&b, cli.Printable(v.String()))
	}
	fmt.Fprintf(&b, "\n%s\n", shown.Conclusion)
	return b.String()
}
