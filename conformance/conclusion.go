package conformance

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
)

// Conclusion says in one sentence whether the run supports a port to the server, and what to do first.
func (r Report) Conclusion() string {
	return cmp.Or(r.objection(), r.approval("Every guarantee that applies", r.judgedAs(heldInPart, notTried)))
}

// objection says why the run supports no approval. It returns "" for a whole run in which nothing failed.
func (r Report) objection() string {
	const notYet = "Do not approve this database yet: "
	failing, n, total := r.judgedAs(broken), r.Counts(), len(Scenarios())
	switch {
	case len(failing) > 0:
		return fmt.Sprintf("Do not approve this database: it broke %s.", some(failing))
	case len(r.Results) < r.Chosen:
		return fmt.Sprintf(notYet+"the run ended after %d of %d scenarios, so repeat it and let it finish.", len(r.Results), r.Chosen)
	case n[Inconclusive] > 0:
		return fmt.Sprintf(notYet+"%d of %d scenarios gave no verdict, so do what their lines say and run again.", n[Inconclusive], len(r.Results))
	case n[Passed] == 0:
		return notYet + "nothing was tried, so run the whole suite."
	case len(r.Results) < total:
		return fmt.Sprintf("Nothing failed, but this run chose only %d of %d scenarios: approve this database only after a run of the whole suite.", len(r.Results), total)
	}
	return ""
}

// approval concludes a run without an objection. open quotes the guarantees with a gap, and all names what has held if there is none.
func (r Report) approval(all string, open []string) string {
	var loads, warnings string
	if r.Short {
		loads = " under small loads"
	}
	if len(r.Warnings) > 0 {
		warnings = "the warnings and "
	}
	switch {
	case len(open) > 0:
		return fmt.Sprintf("Nothing failed, and %d of the %d guarantees that apply held%s: approve this database once you have resolved or accepted %sthe gaps in %s.",
			len(r.judgedAs(held)), len(r.judgedAs(held, heldInPart, notTried)), loads, warnings, some(open))
	case len(r.Warnings) > 0:
		return fmt.Sprintf("%s held%s: approve this database once you have resolved or accepted the warnings.", all, loads)
	}
	return fmt.Sprintf("%s held%s: you can approve this database.", all, loads)
}

// judgedAs quotes the guarantees that have one of the outcomes.
func (r Report) judgedAs(outcomes ...string) (quoted []string) {
	for _, v := range r.verdicts() {
		if slices.Contains(outcomes, v.Outcome) {
			quoted = append(quoted, strconv.Quote(v.Guarantee))
		}
	}
	return quoted
}
