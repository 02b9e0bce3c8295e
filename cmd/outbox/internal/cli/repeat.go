package cli

import (
	"cmp"
	"flag"
)

// ListFlag defines a flag that may be repeated, and calls add with each value. All other flags take one value.
func ListFlag(fs *flag.FlagSet, name, usage string, add func(string) error) {
	fs.Var(list(add), name, usage)
}

type list func(string) error

func (l list) Set(value string) error { return l(value) }

func (list) String() string { return "" }

// single is a flag that takes one value. Package flag would let a second value replace the first.
type single struct {
	flag.Value
	first    *string
	conflict bool
}

// Set passes on only the first value. An error for a later one would make package flag quote it.
func (s *single) Set(value string) error {
	if s.first != nil {
		s.conflict = s.conflict || value != *s.first
		return nil
	}
	s.first = &value
	return s.Value.Set(value)
}

// IsBoolFlag tells package flag whether the flag is a switch.
func (s *single) IsBoolFlag() bool {
	b, ok := s.Value.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}

// remedies holds the advice for flags whose second value usually has a particular aim.
var remedies = map[string]string{
	"publish": "an outbox has one destination. To reach two, let both subscribe, to this outbox or at one broker, give each its own outbox, " +
		"or use a router in Go; see outbox subscribers --help and docs/deliver/publishers.md",
}

// watchRepeats watches the flags while fs parses them. Call end after that. It fails if a flag that takes one value
// got two different ones. Its error shows neither, since they may hold secrets.
func watchRepeats(fs *flag.FlagSet) (end func() error) {
	fs.VisitAll(func(f *flag.Flag) {
		if _, isList := f.Value.(list); !isList {
			f.Value = &single{Value: f.Value}
		}
	})
	return func() (err error) {
		fs.VisitAll(func(f *flag.Flag) {
			s, ok := f.Value.(*single)
			if !ok {
				return
			}
			f.Value = s.Value // the help and the errors depend on its type
			if s.conflict {
				err = Usagef("--%s is given twice: %s", f.Name, cmp.Or(remedies[f.Name], "keep one value, or run the command once for each"))
			}
		})
		return err
	}
}
