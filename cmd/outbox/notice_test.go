package main

import (
	"encoding/json"
	"html"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/platform"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/sqlite"
)

// The status, the health check and the page give the same steps, and those recover from the loss.
func TestNoticesCommandsRecover(t *testing.T) {
	platform.NeedsUnix(t, "a shell runs the commands")
	const topic = `it's "$HOME"`
	for _, mode := range []string{"OUTBOX_DSN", "--dsn", "--config"} {
		t.Run(mode, func(t *testing.T) {
			level.LongUnless(t, mode == "--dsn")
			g := &gap{t: t, producer: cmdtest.Migrated(t), consumer: newBilling(t)}
			dsn := g.consumer.Env["OUTBOX_DSN"]
			g.send(g.consumer, topic, "a1")
			g.send(newBilling(t), topic, "a2", "b1")
			box, err := outbox.New(openDB(t, dsn), sqlite.New(), outbox.Config{Prefix: "billing"})
			if err != nil {
				t.Fatal(err)
			}
			loss := receive.Loss{ID: "1", Topic: topic, OneTopic: true, Since: time.Now().Add(-time.Hour), Reason: "trimmed"}
			uitest.Receive(t, box, "east", uitest.Source{Loss: &loss})()
			m := hintModes(t, dsn, cmdtest.File(t, ""))[mode]
			run := func(args ...string) cmdtest.Result { return m.Run(nil, slices.Concat(args, m.flags)...) }

			var losses []struct {
				Since               time.Time
				CatchUp             string `json:"catch_up"`
				Verify, Acknowledge string
			}
			_, rest, _ := strings.Cut(run("status", "--json").Out, `"losses":`) // a shop's report nests it deeper
			if err := json.NewDecoder(strings.NewReader(rest)).Decode(&losses); err != nil || len(losses) != 1 {
				t.Fatalf("got %+v and %v, want one loss", losses, err)
			}
			steps := losses[0]
			span := "from " + steps.Since.Format(time.RFC3339) + " to "
			p := m.Go(slices.Concat([]string{"ui", "--listen", "127.0.0.1:0"}, m.shop)...)
			page := func(path string) string { return html.UnescapeString(pageText(t, pageURL(p)+path)) }
			link := regexp.MustCompile(`parked/\d+`).FindString(page(m.root + "parked"))
			catchUp := regexp.MustCompile(`outbox catch-up .*? --since \S+`)
			for _, text := range []string{run("status").Out, run("health").Out, page(""), page(m.root), page(m.root + link)} {
				shows(t, text, span, "outbox catch-up ")
				line := strings.Replace(catchUp.FindString(text), "PRODUCER", shell.Quote(optionsOf(g.producer)), 1)
				shows(t, paste(m.Shell, line+" --dry-run"), "2 ")
			}
			p.Stop()

			fill := strings.NewReplacer("PRODUCER", shell.Quote(optionsOf(g.producer)))
			paste(m.Shell, fill.Replace(steps.CatchUp))
			g.handles("a1 a2 b1")
			shows(t, paste(m.Shell, fill.Replace(steps.Verify)), "3 published", "0 missing")
			if r := run("health"); r.Code == cli.ExitOK {
				t.Errorf("the alarm has ended before the acknowledgement: %v", r)
			}
			paste(m.Shell, steps.Acknowledge)
			if out := run("status").Out; strings.Contains(out, "LOST") {
				t.Errorf("the loss is still shown:\n%s", out)
			}
		})
	}
}
