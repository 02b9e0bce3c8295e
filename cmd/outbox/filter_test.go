package main

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// A new flag of these commands fails this test until it refuses a second value, or is named here.
func TestRepeatedFilterIsRefused(t *testing.T) {
	s := cmdtest.Migrated(t)
	settings := strings.Fields("dsn schema prefix config by reason timeout lanes rate for max-wait max-payload " +
		"since until enqueued-since older-than done limit after before resume")
	lists := strings.Fields("id state outbox header")
	for name := range strings.FieldsSeq("parked find requeue discard replay purge erase skip audit positions status pause resume pace expire") {
		c, _ := program.Find(name)
		fs, _ := c.Flags()
		fs.VisitAll(func(f *flag.Flag) {
			argument, _ := flag.UnquoteUsage(f)
			if argument == "" || f.Name == "payload-file" || slices.Contains(settings, f.Name) || slices.Contains(lists, f.Name) {
				return
			}
			option := "--" + f.Name
			said := s.Fails(cli.ExitUsage, "", []string{name, option, "4711", option + "=4712"}, option+" is given twice")
			hides(t, said, "471")
		})
	}

	s.EnqueueKeys("payments", 2, "a")
	s.EnqueueKeys("refunds", 1, "b")
	s.Says(cli.ExitUsage, "discard --state any --topic payments --topic refunds", "is given twice")
	s.Says(cli.ExitUsage, "discard --state any --key= --key b", "is given twice")
	prints(s, "discard --state any --older-than 2020-01-31T15:04:05+0100 --prefix other --prefix outbox", "0 messages discarded")
	prints(s, "discard --state any --topic refunds --topic refunds --older-than 2100-01-31T15:04:05+01 --reason a --reason b", "1 message discarded")
	if got := s.Deliver("--prefix", "other", "--prefix", "outbox", "--batch", "1", "--batch", "2"); len(got) != 2 {
		t.Errorf("a relay with overridden settings published %v, want the 2 payments", got)
	}
}

func TestOverriddenOrNeedlessFlagChangesNothing(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "a", "b", "c", "d", "e", "f")
	ageAll(s)
	s.OK("", "discard", "--state", "ready", "--limit", "3")
	const discard, replay = "discard --state any --dry-run", "replay --state discarded --dry-run"
	for _, c := range []struct{ command, extra, rest string }{
		{discard, "--limit 1", "--limit 2"},
		{discard, "--older-than 48h", "--older-than 2100-01-31T15:04:05Z"},
		{discard, "--older-than 2020-01-31T15:04:05Z", "--older-than 1h"},
		{discard, "--enqueued-since 1h", "--enqueued-since 2020-01-31T15:04:05Z"},
		{replay, "--since 1ns", "--since 24h"},
		{replay, "--until 2020-01-31T15:04:05Z", "--until 24h"},
		{"purge", "--older-than 0", "--older-than 72h"},
		{"parked", "--after 1", "--after 2"},
		{"audit", "--before 9", "--before 1"},
		{"find", "--limit 1", someID},
		{"schema", "--from 6", "--engine postgres --grants"},
	} {
		want := s.Run(nil, strings.Fields(c.command+" "+c.rest)...)
		got := s.Run(nil, strings.Fields(c.command+" "+c.extra+" "+c.rest)...)
		if got.Code == cli.ExitUsage || got.Code != want.Code || got.Out != want.Out {
			t.Errorf("%v: got exit code %d and %.80q, want %d and %.80q", c, got.Code, got.Out, want.Code, want.Out)
		}
	}
}

func TestUnusedFilterIsRefused(t *testing.T) {
	s := cmdtest.Migrated(t)
	for line, want := range map[string]string{
		"find --key k --error e":                       "are for --state published, expired or discarded",
		"find --key k --exact-error=":                  "are for --state published, expired or discarded",
		"find --enqueued-since 1h " + someID:           "are for --state published, expired or discarded",
		"discard --error a --exact-error a":            "either --error or --exact-error",
		"discard --exact-error= --error a":             "either --error or --exact-error",
		"discard --all --error=":                       "is empty",
		"discard --all --enqueued-since 0s":            "is not in the past",
		"discard --enqueued-since 2020-01-31T15:04:05": "end it with a zone",
		"replay --all --until 0001-01-01T00:00:00Z":    "give an age",
		"parked --since 1h":                            "with --enqueued-since",
		"requeue --since 1h":                           "with --enqueued-since",
		"discard --until 1h":                           "and --older-than",
		"parked --state ready":                         "are not listed",
		"find --key k --type t":                        "are for --state published, expired or discarded",
		"show " + someID + " 1" + someID[1:]:           "give --id once",
	} {
		s.Says(cli.ExitUsage, line, want)
	}
}

func TestFiltersByErrorAndTime(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.EnqueueKeys("orders", 1, "old")
	ageAll(s)
	s.EnqueueKeys("orders", 1, "a", "b", "c")
	s.Refuse()
	execSQL(s, "UPDATE outbox_parked SET reason = CASE key WHEN 'a' THEN 'timeout again' WHEN 'b' THEN 'Timeout' ELSE 'timeout' END")
	deploy := time.Now().Add(-2 * time.Hour).In(time.FixedZone("", 5*60*60))
	check := func(command string) {
		t.Helper()
		for filter, want := range map[string]int{
			"--error=timeout":                     3,
			"--exact-error=timeout":               2,
			"--exact-error=":                      0,
			"--error=timeout|--enqueued-since=2h": 2,
			"--enqueued-since=" + deploy.Format("2006-01-02 15:04:05-07"): 3,
		} {
			var got struct {
				Messages  []struct{}
				Requeued  int `json:"would_be_requeued"`
				Discarded int `json:"would_be_discarded"`
				Replayed  int `json:"would_be_replayed"`
			}
			s.JSON(&got, append(strings.Fields(command), strings.Split(filter, "|")...)...)
			if len(got.Messages)+got.Requeued+got.Discarded+got.Replayed != want {
				t.Errorf("%s %s selects %+v, want %d messages", command, filter, got, want)
			}
		}
	}
	check("parked")
	check("parked --state any")
	check("requeue --dry-run")
	check("discard --dry-run")
	s.OK("", "discard", "--all")
	check("replay --state discarded --dry-run")
	check("find --state discarded")

	s.OK(`{"topic":"codes","type":"t","expires_at":"2020-01-31 15:04:05+00"}`, "enqueue")
	ageAll(s)
	s.Deliver()
	s.Says(cli.ExitOK, "find --state expired --enqueued-since 48h --since 2020-01-31T15:04:05+0100", "codes")
	s.Says(cli.ExitOK, "find --state expired --enqueued-since 2h", "no expired message")
	s.Says(cli.ExitOK, "find --state expired --error timeout", "no expired message")
}
