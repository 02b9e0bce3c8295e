package nats

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// checkSubjects fails if it is certain that the stream neither takes nor holds one of the subjects.
func (d *durable) checkSubjects(ctx context.Context) error {
	taken := takenSubjects(d.settings)
	for _, subject := range d.Subjects {
		if len(taken) == 0 || slices.ContainsFunc(taken, func(t string) bool { return overlap(t, subject) }) {
			continue
		}
		old, err := d.get(ctx, 1, subject) // the stream may have taken the subject earlier
		if err != nil {
			return err
		}
		if old == nil {
			return fmt.Errorf("stream %q takes only %s, and not subject %q: correct the subject, or add it to the stream",
				d.Stream, strings.Join(taken, ","), subject)
		}
	}
	return nil
}

// takenSubjects returns the subjects that the stream's new messages can have, or nil if that is unknown.
func takenSubjects(info *jetstream.StreamInfo) []string {
	if info == nil || info.Config.Mirror != nil || len(info.Config.Sources) > 0 || info.Config.SubjectTransform != nil {
		return nil
	}
	return info.Config.Subjects
}

// overlap reports whether some subject matches both patterns.
func overlap(a, b string) bool {
	as, bs := strings.Split(a, "."), strings.Split(b, ".")
	for i := range min(len(as), len(bs)) {
		switch x, y := as[i], bs[i]; {
		case x == ">" || y == ">":
			return true
		case x != y && x != "*" && y != "*":
			return false
		}
	}
	return len(as) == len(bs)
}

// within reports whether every subject that matches a also matches b.
func within(a, b string) bool {
	for {
		x, restOfA, moreInA := strings.Cut(a, ".")
		y, restOfB, moreInB := strings.Cut(b, ".")
		switch {
		case y == ">":
			return true
		case x == ">", x != y && y != "*", moreInA != moreInB:
			return false
		case !moreInA:
			return true
		}
		a, b = restOfA, restOfB
	}
}

// takes reports whether one of the filters takes all of a subject, which may have wildcards.
func takes(filters []string, subject string) bool {
	return slices.ContainsFunc(filters, func(filter string) bool { return within(subject, filter) })
}
