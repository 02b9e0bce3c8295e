// Package releases lists and builds the released commits. The data of each must open, and the documented programs of
// the last one must keep working.
package releases

import (
	_ "embed" // for the list
	"fmt"
	"slices"
	"strings"
)

// list has a commit, its schema version and its version on each line, oldest first. The word "candidate" follows
// on the line of a coming release. Scripts read it too.
//
//go:embed releases.txt
var list string

// A Release is a released commit.
type Release struct {
	Commit  string
	Schema  int
	Version string // without a leading "v"
	// Candidate marks the coming release. Its data must already open, but programs are not yet compared with it.
	Candidate bool
}

// AtLeast reports whether r is the release with this version, or a later one. Several releases may share a schema.
func (r Release) AtLeast(version string) bool {
	all := All()
	first := slices.IndexFunc(all, func(other Release) bool { return other.Version == version })
	return first >= 0 && slices.Index(all, r) >= first
}

// All returns the releases, oldest first.
func All() (all []Release) {
	for line := range strings.Lines(list) {
		var r Release
		_, err := fmt.Sscan(line, &r.Commit, &r.Schema, &r.Version)
		if err != nil {
			panic(fmt.Sprintf("releases.txt: %q is not a commit, a schema version and a version: %v", line, err))
		}
		r.Candidate = strings.HasSuffix(strings.TrimSpace(line), " candidate")
		all = append(all, r)
	}
	return all
}

// Last returns the newest release that is no candidate.
func Last() Release {
	all := final()
	return all[len(all)-1]
}

// final returns the releases without the candidate.
func final() []Release { return slices.DeleteFunc(All(), func(r Release) bool { return r.Candidate }) }
