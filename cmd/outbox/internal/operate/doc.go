// Package operate has the operators' commands. A command's flags and output are in the file of its name, or of its
// counterpart: discard is in requeue.go, resume in pause.go, and reread in skip.go. The flags that select messages
// are in filter.go.
package operate
