// Package releases lists the released commits, whose programs and data must keep working.
package releases

import (
	_ "embed" // for the list
	"fmt"
	"strings"
)

// list has a commit and its schema version on each line, oldest first. Scripts read it too.
//
//go:embed releases.txt
var list string

// A Release is a released commit and its schema version.
type Release struct {
	Commit string
	Schema int
}

// All returns the releases, oldest first.
func All() (all []Release) {
	for line := range strings.Lines(list) {
		var r Release
		if _, err := fmt.Sscan(line, &r.Commit, &r.Schema); err != nil {
			panic(fmt.Sprintf("releases.txt: %q is not a commit and a schema version: %v", line, err))
		}
		all = append(all, r)
	}
	return all
}

// Last returns the newest release.
func Last() Release {
	all := All()
	return all[len(all)-1]
}
