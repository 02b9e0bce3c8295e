package cli

import (
	"flag"
	"slices"
)

// selecting lists the flags whose second value reads as "and this one too", although package flag would drop the first.
// Limits, times and settings are not among them: scripts override those by repeating them.
var selecting = []string{"key", "topic", "type", "destination", "error", "exact-error", "payload-file"}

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
