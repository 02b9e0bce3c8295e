package operate

import (
	"errors"
	"flag"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/timestamp"
)

// filterFlags holds the flags that select messages.
type filterFlags struct {
	outbox.Filter
	explained string // a state that --state accepts only so that the command can say what to do instead
}

func (f *filterFlags) flags(fs *flag.FlagSet) {
	f.ids(fs)
	fs.Func("key", "messages of this `key`; '' is the empty key", func(s string) error {
		f.Key, f.EmptyKey = s, s == ""
		return nil
	})
	fs.Func("topic", "messages of this `topic`", notEmpty(&f.Topic))
	fs.Func("type", "messages of this `type`", notEmpty(&f.Type))
	fs.BoolVar(&f.All, "all", false, "all messages; required to change messages without another filter")
}

func (f *filterFlags) ids(fs *flag.FlagSet) {
	fs.Func("id", "the message with this `id`; may be repeated", f.addID)
}

func (f *filterFlags) addID(s string) error {
	id, err := cli.ParseID(s)
	if err == nil {
		f.IDs = append(f.IDs, id)
	}
	return err
}

// parkedStates lists the states of parked messages.
var parkedStates = []string{outbox.Scheduled, outbox.Retry, outbox.Shelved, outbox.Held, outbox.Dead}

// anyState is the value of --state that stands for all the others.
const anyState = "any"

// oneOf formats one or more words as "a, b or c".
func oneOf(words []string) string {
	last := len(words) - 1
	if last == 0 {
		return words[0]
	}
	return strings.Join(words[:last], ", ") + " or " + words[last]
}

func (f *filterFlags) states(fs *flag.FlagSet, usage string, states ...string) {
	fs.Func("state", usage, func(s string) error {
		if !slices.Contains(states, s) && (s == "" || s != f.explained) {
			return errors.New("use " + oneOf(states))
		}
		if f.States = append(f.States, s); s == anyState {
			f.States = slices.DeleteFunc(slices.Clone(states), func(s string) bool { return s == anyState })
		}
		return nil
	})
}

func (f *filterFlags) olderThan(fs *flag.FlagSet) {
	fs.Func("older-than", "messages that were enqueued at least this `duration` ago", aboveZero(&f.OlderThan, "leave the flag out to select any age"))
}

// aboveZero parses a duration. It refuses one of 0 or less, and says what to do instead.
func aboveZero(value *time.Duration, instead string) func(string) error {
	return func(s string) (err error) {
		if *value, err = time.ParseDuration(s); err != nil {
			return errors.New("give a duration such as 10m or 2h30m (a day is 24h)")
		} else if *value <= 0 {
			return errors.New("give a duration above 0; " + instead)
		}
		return nil
	}
}

// notEmpty refuses an empty value. An unset shell variable would otherwise select everything.
func notEmpty(value *string) func(string) error {
	return func(s string) error {
		if s == "" {
			return errors.New("is empty: leave the flag out to select all")
		}
		*value = s
		return nil
	}
}

// limitFlag bounds how many messages a command changes.
func limitFlag(fs *flag.FlagSet) *int {
	return fs.Int("limit", 0, "change at most this `number` of messages per outbox; 0: all that match")
}

// since is a flag that takes an age, or a timestamp by the local clock.
type since struct{ age time.Duration }

func (s *since) String() string { return "" }

func (s *since) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil {
		var at time.Time
		if at, err = timestamp.Parse(text); err == nil {
			d = time.Since(at)
		}
	}
	switch {
	case err != nil:
		return errors.New("give an age such as 2h30m (a day is 24h), or a timestamp such as 2026-01-31T15:04:05Z")
	case d <= 0:
		return errors.New("is not in the past")
	}
	s.age = d
	return nil
}
