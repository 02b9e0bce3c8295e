package cli

import (
	"flag"
	"slices"
)

// selecting lists the flags that take one value and choose what a command acts on. Package flag would keep
// only the last of two values. Flags such as --dsn are settings instead: scripts override them by repeating them.
var selecting = []string{
	"key", "topic", "type", "destination", "error", "exact-error", "payload-file", // messages
	"since", "until", "enqueued-since", "older-than", "done", // times
	"limit", "after", "before", "resume", // parts of a list
	"scenario", "only",
}

// recorded is a flag that remembers the different values that it was given.
type recorded struct {
	flag.Value
	values []string
}

func (r *recorded) Set(value string) error {
	if !slices.Contains(r.values, value) {
		r.values = append(r.values, value)
	}
	return r.Value.Set(value)
}

// recordSelecting prepares fs for [refuseRepeats].
func recordSelecting(fs *flag.FlagSet) {
	fs.VisitAll(func(f *flag.Flag) {
		if slices.Contains(selecting, f.Name) {
			f.Value = &recorded{Value: f.Value}
		}
	})
}

// refuseRepeats fails if a recorded flag has two values. It shows neither, since a key may be secret.
func refuseRepeats(fs *flag.FlagSet) (err error) {
	fs.Visit(func(f *flag.Flag) {
		if r, ok := f.Value.(*recorded); ok && len(r.values) > 1 {
			err = Usagef("--%s is given twice: keep one value, or run the command once for each", f.Name)
		}
	})
	return err
}
