package main

import (
	"flag"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestHelp(t *testing.T) {
	s := cmdtest.With(t, nil)
	overview := s.OK("", "help")
	for _, args := range [][]string{{"--help"}, {"-h"}, {"help", "help"}, {"help", "--help"}, {"-h", "-h"}} {
		if s.OK("", args...) != overview {
			t.Errorf("outbox %v differs from outbox help", args)
		}
	}
	if r := s.Run(nil); r.Code != cli.ExitUsage || r.Err != overview || r.Out != "" {
		t.Errorf("without a command, outbox ended with %v, want a usage error and the help on standard error", r)
	}
	shows(t, overview, "OUTBOX_DSN", "Exit codes:", "postgres://", "sqlite:", "oracle://")
	environment := s.OK("", "help", "environment")
	fitsTerminal(t, overview+environment)
	shows(t, environment, regexp.MustCompile(`OUTBOX_[A-Z_]+`).FindAllString(cmdtest.ReadFile(t, "../../docs/reference/cli.md"), -1)...)
	for _, c := range program.All() {
		shows(t, overview, "\n  "+c.Name+" ")
		text := s.OK("", c.Name, "--help")
		shows(t, text, "outbox "+c.Name+": ", "Usage:\n  outbox "+c.Name, "Examples:\n  ", "outbox "+c.Name+" ")
		fitsTerminal(t, text)
		if text != s.OK("", "help", c.Name) || text != s.OK("", c.Name, "-h") {
			t.Errorf("--help, -h and help differ for %s", c.Name)
		}
	}
	s.Fails(cli.ExitUsage, "", []string{"help", "nothing"}, `unknown command "nothing"`)
}

func fitsTerminal(t *testing.T, help string) {
	t.Helper()
	for line := range strings.SplitSeq(help, "\n") {
		if len(line) > cli.Width {
			t.Errorf("the help has a line of %d bytes: %s", len(line), line)
		}
	}
}

func TestHelpGroupsEveryFlag(t *testing.T) {
	s := cmdtest.With(t, nil)
	for _, c := range program.All() {
		help := s.OK("", c.Name, "--help")
		_, ungrouped, _ := strings.Cut(help, "\nOther flags:")
		if ungrouped != "" {
			t.Errorf("add these flags to the FlagGroups of %s:%s", c.Name, ungrouped)
		}
		fs, _ := c.Flags()
		fs.VisitAll(func(f *flag.Flag) {
			entries := regexp.MustCompile(`\n  --`+f.Name+`\s`).FindAllString(help, -1)
			if len(entries) != 1 {
				t.Errorf("the help of %s lists --%s %d times, want once", c.Name, f.Name, len(entries))
			}
		})
		for _, group := range c.FlagGroups {
			names := strings.Fields(group.Names)
			shows(t, help, "\n"+group.Title+":\n  --"+names[0])
			for _, name := range names {
				if fs.Lookup(name) == nil {
					t.Errorf("a group of %s names the unknown flag --%s", c.Name, name)
				}
			}
		}
	}
}

func TestHelpHasTheUsualTerms(t *testing.T) {
	s := cmdtest.With(t, nil)
	shows(t, s.OK("", "help"), "rate limit", "TTL", "dead letter", "multi-tenant", "delayed", "scheduled", "retry", "deduplication")
	shows(t, s.OK("", "help", "relay"), "backoff", "circuit breaker", "dead letter", "multi-tenant", "deduplication")
	for args, meant := range map[string]string{
		"rate-limit":       `"pace"`,
		"rate limit":       `"pace"`,
		"ratelimit":        `"pace"`,
		"TTL":              `"expire"`,
		"dlq":              `"parked" or "requeue"`,
		"dead_letters":     `"parked" or "requeue"`,
		"help dead-letter": `"parked" or "requeue"`,
		"help env":         `"help environment"`,
		"multi-tenant":     `"config"`,
	} {
		s.Fails(cli.ExitUsage, "", strings.Fields(args), "unknown command", "did you mean "+meant+"?")
	}
}
