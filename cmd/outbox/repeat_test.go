package main

import (
	"context"
	"flag"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// TestEveryFlagRepeated gives each flag of each command two values. Only those whose help says so may take both.
func TestEveryFlagRepeated(t *testing.T) {
	for _, c := range program.All() {
		fs, _ := c.Flags()
		fs.VisitAll(func(f *flag.Flag) {
			option, values := "--"+f.Name, validValues(c, f.Name)
			if len(values) == 0 {
				t.Fatalf("%s %s accepts none of the samples: add one", c.Name, option)
			}
			first := option + "=" + values[0]
			if code, said := parseOnly(t, c, first, first); code != cli.ExitOK {
				t.Errorf("%s refuses the same %s twice: %s", c.Name, option, said)
			}
			if strings.Contains(f.Usage, "may be repeated") {
				if code, said := parseOnly(t, c, first, option+"="+values[1]); code != cli.ExitOK {
					t.Errorf("%s refuses a second %s: %s", c.Name, option, said)
				}
				return
			}
			code, said := parseOnly(t, c, first, option+"=nats://me:hunter2@host", first)
			if code != cli.ExitUsage || !strings.Contains(said, option+" is given twice") {
				t.Errorf("%s with two values for %s exits with %d and says %q, want a refusal", c.Name, option, code, said)
			}
			hides(t, said, "hunter2")
		})
	}
}

// validValues returns the samples that a flag accepts.
func validValues(c cli.Command, name string) (values []string) {
	samples := "1 1h a=1 b=2 a.md a.json dead retry missing published expired day hold now info text 2020-01-31T15:04:05Z " + someID + " 1" + someID[1:]
	for value := range strings.FieldsSeq(samples) {
		if fs, _ := c.Flags(); fs.Set(name, value) == nil {
			values = append(values, value)
		}
	}
	return values
}

// parseOnly runs a command without its action.
func parseOnly(t *testing.T, c cli.Command, flags ...string) (code int, said string) {
	t.Helper()
	setup := c.Setup
	c.Name, c.Words = "parsed", nil
	c.Setup = func(fs *flag.FlagSet) cli.Action {
		setup(fs)
		return func(context.Context, *cli.Process) error { return nil }
	}
	only := cli.Program{Groups: []cli.Group{{Commands: []cli.Command{c}}}}
	var text strings.Builder
	code = only.Run(t.Context(), &cli.Process{Stdout: &text, Stderr: &text}, append([]string{c.Name}, flags...))
	return code, text.String()
}

func TestSecondValueChangesNothing(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("payments", 2, "a")
	s.EnqueueKeys("refunds", 1, "b")
	s.Says(cli.ExitUsage, "relay --until-empty --publish stdout: --publish discard:", "--publish is given twice", "its own outbox", "router")
	s.Says(cli.ExitUsage, "discard --state any --topic payments --topic refunds", "--topic is given twice")
	s.Says(cli.ExitUsage, "discard --state any --key= --key b", "--key is given twice")
	s.Says(cli.ExitUsage, "discard --state any --all --dry-run --dry-run=false", "--dry-run is given twice")
	hides(t, s.Says(cli.ExitUsage, "demo --dsn sqlite:hunter2 --dsn sqlite:b", "--dsn is given twice", "--shop"), "hunter2")
	prints(s, "discard --state any --topic refunds --topic refunds --older-than 2100-01-31T15:04:05+01", "1 message discarded")

	dsn := s.Env["OUTBOX_DSN"]
	s.Env["OUTBOX_DSN"], s.Env["OUTBOX_PUBLISH"] = dsn+".other", "discard:"
	if got := s.Deliver("--dsn", dsn, "--publish", "stdout:"); len(got) != 2 {
		t.Errorf("a relay whose flags override its variables published %v, want the 2 payments", got)
	}
}
