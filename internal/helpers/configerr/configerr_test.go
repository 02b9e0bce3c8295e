package configerr_test

import (
	"errors"
	"testing"

	"github.com/outbox-suite/outbox/internal/helpers/configerr"
)

func TestRename(t *testing.T) {
	flag := func(key string) string {
		if key == "unknown" {
			return ""
		}
		return "--" + key
	}
	for text, want := range map[string]string{
		"Config.PollMax must be at least Config.PollMin (2s)": "--poll-max must be at least --poll-min (2s)",
		"a: SourceConfig.Base64Keys\nEntry.Relay.Listen":      "a: --base64-keys\n--listen",
		`Config.Path is wrong, got "\" Config.Path"`:          `--path is wrong, got "\" Config.Path"`,
		"use --take-over (Config.TakeOver)":                   "use --take-over (Config.TakeOver)",
		"in Go, relay.Config.Destination":                     "in Go, relay.Config.Destination",
		"give --prefix or Config.Prefix, or --a or Config.B":  "give --prefix, or --a or --b",
		"run `outbox pause --topic 'a Config.Path'`":          "run `outbox pause --topic 'a Config.Path'`",
		"Config.Unknown is set":                               "Config.Unknown is set",
	} {
		cause := errors.New(text)
		if got := configerr.Rename(cause, flag); got.Error() != want || !errors.Is(got, cause) {
			t.Errorf("got %q, want %q with its cause", got, want)
		}
	}
	if err := configerr.Rename(nil, flag); err != nil {
		t.Errorf("nil became %v", err)
	}
}
