package main

import (
	"html"
	"regexp"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

const exitInconclusive = 4

var (
	brokersWords = regexp.MustCompile(`(?i).{0,60}\b(broker|group)s?\b.{0,60}`)
	htmlTag      = regexp.MustCompile(`<[^>]*>`)
)

// A subscriber starts, is removed, misses messages that the producer purges, and returns.
func TestSubscriberSpeaksOfNoBroker(t *testing.T) {
	level.Long(t, "waits for the reports of a receiver")
	t.Parallel()
	producer, billing := newProducer(t), newBilling(t)
	said := make(map[string]string)
	receiveUntil := func(stored int) *cmdtest.Running {
		p := billing.Go("receive", "--log-level", "debug", "--from", sourceOf(producer, "topics=orders"))
		p.Await("the messages", func() bool { return billing.Status("ready") == stored })
		return p
	}
	announce(producer, "orders", 1, "a")
	said["the first log"] = receiveUntil(1).Stop().Err
	shows(t, said["the first log"], "this consumer is new", `from="the oldest message"`)
	said["health at a stop"] = billing.Says(cli.ExitFinding, "health", "no receiver takes messages")
	said["skip"] = billing.Says(cli.ExitOK, "skip --all --dry-run", "SUBSCRIBER TOPIC OFFSET")

	producer.OK("", "subscribers", "--remove", "billing")
	announce(producer, "orders", 1, "b", "c")
	producer.OK("", "purge", "--older-than", "0")
	announce(producer, "orders", 1, "d")
	p := receiveUntil(2)

	pair := " --from " + optionsOf(producer) + " --topic orders --since 1h"
	for line, code := range map[string]int{
		"status": cli.ExitOK, "health": cli.ExitFinding, "health --json": cli.ExitFinding, "positions": cli.ExitOK, "parked --state scheduled": cli.ExitOK,
		"verify" + pair: exitInconclusive, "catch-up" + pair: exitInconclusive, "reread --all": cli.ExitFailed,
	} {
		said[line] = billing.Says(code, line)
	}
	ui := billing.Go("ui", "--listen", "127.0.0.1:0")
	link := regexp.MustCompile(`parked/\d+`).FindString(pageText(t, pageURL(ui)+"parked"))
	for name, path := range map[string]string{"the overview": "", "the notice's page": link} {
		said[name] = html.UnescapeString(htmlTag.ReplaceAllString(pageText(t, pageURL(ui)+path), ""))
	}
	said["the second log"] = p.Stop().Err

	shows(t, said["status"], "at the producer, 2 ready here")
	shows(t, said["the overview"], "Waiting at the producer")
	for name, text := range said {
		if found := brokersWords.FindAllString(text, -1); found != nil {
			t.Errorf("%s says %q", name, found)
		}
	}
	for _, name := range []string{"status", "health", "health --json", "the overview", "the notice's page", "the second log"} {
		shows(t, said[name], "2 lost: the producer has purged", "backfill", "rebuild", "outbox discard --id")
		hides(t, said[name], "catch-up", "outbox verify")
	}
	for _, command := range []string{"status", "health"} {
		notice := regexp.MustCompile(`(?m)^\S+ +messages of "orders" .*\n +cause: .*\n +1\. .*backfill.*\n +2\. then acknowledge .*$`)
		if out := billing.Run(nil, command).Out; !notice.MatchString(out) {
			t.Errorf("%s lacks a line for each step:\n%s", command, out)
		} else {
			t.Log(out)
		}
	}
}
