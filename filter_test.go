package outbox_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
)

// A filter prints as the flags that select it, with its values quoted.
func TestFilterString(t *testing.T) {
	for want, f := range map[string]outbox.Filter{
		"":                      {},
		"--all":                 {All: true},
		`--key ''`:              {EmptyKey: true},
		`--key 'a b' --topic t`: {Key: "a b", Topic: "t"},
		`--key '$(x)'\''"' --type '` + "`y`" + `'`:              {Key: `$(x)'"`, Type: "`y`"},
		"--type '--all\n'":                                      {Type: "--all\n"},
		"--state dead --state held --since 2h0m0s --until 1m0s": {States: []string{outbox.Dead, outbox.Held}, Since: 2 * time.Hour, Until: time.Minute},
	} {
		if got := f.String(); got != want {
			t.Errorf("String of the filter %#v = %q, want %q", f, got, want)
		}
	}
}

func TestEmptyFilterChangesNothing(t *testing.T) {
	o := migrated(t, outbox.Config{})
	for name, f := range map[string]func(context.Context, outbox.Filter, int) (int, error){
		"requeue": o.Requeue, "discard": o.Discard, "replay": o.Replay,
	} {
		if _, err := f(t.Context(), outbox.Filter{}, 0); !errors.Is(err, outbox.ErrInvalid) {
			t.Errorf("%s with an empty filter: %v, want ErrInvalid", name, err)
		}
	}
	if _, err := o.Requeue(t.Context(), outbox.Filter{States: []string{"asleep"}}, 0); !errors.Is(err, outbox.ErrInvalid) {
		t.Errorf("unknown state: %v, want ErrInvalid", err)
	}
}
