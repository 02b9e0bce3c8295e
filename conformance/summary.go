package conformance

import (
	"slices"
	"strconv"
	"strings"
)

// A Summary is a [Report] as the command outbox conformance shows it to people. Its verdicts have the report's
// outcomes, but their reasons set apart what the command's user could not have tried, such as a crash. The conclusion
// approves a database in spite of that, and of a move without Target.MoveTo.
type Summary struct {
	Verdicts []Verdict
	// Conclusion is like [Report.Conclusion]. After a whole run without failures, a second line lists what was not tried.
	Conclusion string
	// Markdown is like the output of [Report.WriteMarkdown], with these verdicts and this conclusion.
	Markdown string
}

// Summarize judges the report of a [Check] of target. In the conclusion, the sentence elsewhere follows the faults
// that take Go code, and says where to try them. It may be empty.
func Summarize(target Target, r Report, elsewhere string) Summary {
	results := target.withInapplicable(r.Results)
	r.Verdicts = verdicts(results, r.toRunAll()...)
	var open []string
	for i, g := range guarantees {
		reason, hasGap := g.judgeForCommand(results, r.toRunAll())
		r.Verdicts[i].Reason = reason
		if hasGap {
			open = append(open, strconv.Quote(g.title))
		}
	}
	conclusion := r.objection()
	if conclusion == "" {
		conclusion = r.approval("Everything that this command may try on this server", open)
		conclusion = strings.TrimSpace(conclusion + "\n" + limitsOf(results).line(elsewhere))
	}
	return Summary{r.Verdicts, conclusion, r.markdown(conclusion)}
}

// judgeForCommand returns the reason of a verdict, and reports whether there is a gap that the command's user can close.
func (g guarantee) judgeForCommand(results []Result, toRunAll []string) (reason string, hasGap bool) {
	results = slices.DeleteFunc(slices.Clone(results), func(r Result) bool { return !g.covers(r.Name) })
	l := limitsOf(results)
	for i, r := range results {
		results[i] = r.withoutLimits()
	}
	v := g.judge(results, toRunAll...)
	switch beyond := slices.Concat(l.faults, l.untestable); {
	case l.move && v.Outcome == notTried:
		return "to test a move, add --move-to DSN", false
	case len(beyond) > 0:
		v.Reason += ". Beyond this command: " + strings.Join(beyond, ", ")
	}
	return v.Reason, v.Outcome == heldInPart || v.Outcome == notTried
}

// excused is the status of a scenario that a limit has prevented. It is no gap, and has not passed.
const excused Status = "excused"

// withoutLimits returns r with only the remedies that the command's user has to follow.
func (r Result) withoutLimits() Result {
	if !slices.ContainsFunc(r.Remedies, isLimit) {
		return r
	}
	r.Remedies = slices.DeleteFunc(slices.Clone(r.Remedies), isLimit)
	switch {
	case r.Status == Skipped && r.Lacks != "": // no other remedy would let it begin
		r.Status, r.Remedies = excused, nil
	case len(r.Remedies) > 0:
	case r.Status == Skipped:
		r.Status = excused
	case r.Status == Passed:
		r.Reason = ""
	}
	return r
}

// limits are what a run of the command leaves untried, though that is no gap.
type limits struct {
	faults     []string // they take Go code
	untestable []string // no run on this engine can test them
	move       bool     // the user has named no second database
}

// faultOf names the fault that a remedy in Go allows.
var faultOf = map[string]string{
	toCrash:       "a crash",
	toRestart:     "a restart",
	toDemote:      "a demotion to read-only",
	toRestore:     "a restore",
	toChangeZones: "a change of time zone",
}

func isLimit(remedy string) bool {
	return faultOf[remedy] != "" || leftToHand(remedy) != "" || remedy == toMove
}

func limitsOf(results []Result) (l limits) {
	for _, r := range results {
		for _, remedy := range r.Remedies {
			l.faults = appendNew(l.faults, faultOf[remedy])
			l.untestable = appendNew(l.untestable, leftToHand(remedy))
			l.move = l.move || remedy == toMove
		}
	}
	return l
}

// line lists the limits, and says how to get past them.
func (l limits) line(elsewhere string) string {
	var sentences []string
	if len(l.faults) > 0 {
		sentences = appendNew(sentences, "This command never tries "+anyOf(l.faults)+".", elsewhere)
	}
	if len(l.untestable) > 0 {
		sentences = append(sentences, "On this kind of server, the suite cannot test "+anyOf(l.untestable)+".")
	}
	if l.move {
		sentences = append(sentences, "To test a move too, add --move-to DSN.")
	}
	return strings.Join(sentences, " ")
}

// anyOf joins names with commas and a final "or". There must be at least one.
func anyOf(names []string) string {
	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " or " + names[last]
}
