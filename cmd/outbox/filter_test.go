package main

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// A new flag of these commands fails this test until it refuses a second value, or is named here.
func TestRepeatedFilterIsRefused(t *testing.T) {
	s := cmdtest.Migrated(t)
	settings := strings.Fields("by reason timeout lanes rate for max-wait max-payload")
	lists := strings.Fields("id state outbox")
	for name := range strings.FieldsSeq("parked find requeue discard replay purge erase skip audit positions status pause resume pace expire") {
		c, _ := program.Find(name)
		fs, _ := c.Flags()
		fs.VisitAll(func(f *flag.Flag) {
			argument, _ := flag.UnquoteUsage(f)
			if argument == "" || f.Name == "payload-file" || slices.Contains(settings, f.Name) || slices.Contains(lists, f.Name) {
				return
			}
			unit := "h"
			if argument == "number" || argument == "pos" {
				unit = ""
			}
			option := "--" + f.Name
			said := s.Fails(cli.ExitUsage, "", []string{name, option, "4711" + unit, option + "=4712" + unit}, option+" is given twice")
			hides(t, said, "471")
		})
	}

	s.EnqueueKeys("payments", 2, "a")
	s.EnqueueKeys("refunds", 1, "b")
	s.Says(cli.ExitUsage, "discard --state any --topic payments --topic refunds", "is given twice")
	s.Says(cli.ExitUsage, "discard --state any --key= --key b", "is given twice")
	s.Says(cli.ExitUsage, "show --prefix a "+someID+" --prefix b", "is given twice")
	prints(s, "discard --state any --topic refunds --topic refunds --reason a --reason b", "1 message discarded")
	if got := s.Deliver("--prefix", "other", "--prefix", "outbox", "--batch", "1", "--batch", "2"); len(got) != 2 {
		t.Errorf("a relay with overridden settings published %v, want the 2 payments", got)
	}
}

func TestUnusedFilterIsRefused(t *testing.T) {
	s := cmdtest.Migrated(t)
	for line, want := range map[string]string{
		"find --limit 1 " + someID:                   "limit is not for ids",
		"find --key k --type t":                      "are for --state expired",
		"show " + someID + " 1" + someID[1:]:         "give --id once",
		"schema --engine postgres --grants --from 6": "leave out --from",
	} {
		s.Says(cli.ExitUsage, line, want)
	}
}
