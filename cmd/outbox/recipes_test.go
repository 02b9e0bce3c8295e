package main

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/need"
)

// The jq programs of the manual and the help work on the JSON of one outbox and on that of a shop.
func TestJQRecipes(t *testing.T) {
	t.Parallel()
	jq := need.Program(t, "jq")
	s := cmdtest.New(t)
	s.Env["OUTBOX_PREFIX"] = "billing"
	s.OK("", "migrate")
	s.OK(`{"topic":"orders","key":"ann","type":"taken","data":{"cents":-3,"currency":"USD"}}`, "enqueue")
	s.Refuse()

	texts := []string{s.OK("", "status", "--help"), s.OK("", "edit", "--help")}
	pages, _ := filepath.Glob("../../docs/*/*.md")
	for _, page := range pages {
		texts = append(texts, cmdtest.ReadFile(t, page))
	}
	recipes := regexp.MustCompile(`\bjq (?:-r )?('[^']+'|\.\S+)`).FindAllStringSubmatch(strings.Join(texts, "\n"), -1)
	if len(recipes) < 8 {
		t.Fatalf("found %d programs, want at least 8", len(recipes))
	}
	for name, m := range usualModes(hintModes(t, s.Env["OUTBOX_DSN"], filepath.Join(t.TempDir(), "shop.yaml"))) {
		run := func(stdin, line string) string { return m.OK(stdin, slices.Concat(strings.Fields(line), m.flags)...) }
		for _, recipe := range recipes {
			program, export := strings.Trim(recipe[1], "'"), "parked --json --payload"
			if strings.Contains(program, "oldest_seconds") {
				export = "status --json"
			}
			program = strings.Replace(program, dumped, "2100-01-01T00:00:00", 1)
			filter := exec.CommandContext(t.Context(), jq, "-r", program)
			filter.Stdin = strings.NewReader(run("", export))
			out, err := filter.CombinedOutput()
			got, want := string(bytes.TrimSpace(out)), `^[\d.]+$`
			switch {
			case err != nil:
			case strings.Contains(program, "@csv"):
				want = `^"[-0-9a-f]{36}","ann",-3$`
			case strings.Contains(program, "--id="):
				want = `^--id=[-0-9a-f]{36}$`
			case strings.Contains(program, "data_base64"):
				got, want = run(got, "edit --dry-run"), "^0 messages would be edited" // the old payload is still in place
			case strings.Contains(program, ".data."):
				got, want = run(got, "edit --dry-run"), "^1 message would be edited"
			}
			if err != nil || !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("%s: jq '%s' gives %q (%v), want %s", name, program, got, err, want)
			}
		}
	}
}

// dumped is the time of the application's own dump in docs/operate/backups.md.
const dumped = "2026-01-31T03:00:00"

// After the restore of an application's own dump, exactly the jobs that waited at the dump run again.
func TestRecipeRepeatsJobsThatWaitedAtTheDump(t *testing.T) {
	jq := need.Program(t, "jq")
	page := cmdtest.ReadFile(t, "../../docs/operate/backups.md")
	recipe := regexp.MustCompile(`outbox (find .*) > ran.json\s+jq -r '(.*)' ran.json \|\s+xargs -r outbox (.*)`).FindStringSubmatch(page)
	if recipe == nil {
		t.Fatal("the page lacks the recipe")
	}
	s := cmdtest.New(t)
	s.Env["OUTBOX_PREFIX"] = "jobs"
	s.OK("", "migrate")
	s.EnqueueKeys("jobs", 1, "finished", "waited", "newer")
	s.Deliver()
	justBefore := "unixepoch('" + dumped + "') * 1000000 - 1"
	execSQL(s, "UPDATE jobs_done SET created_at = "+justBefore+" + (key = 'newer')",
		"UPDATE jobs_done SET done_at = created_at - 60000000 WHERE key = 'finished'")

	filter := exec.CommandContext(t.Context(), jq, "-r", recipe[2])
	filter.Stdin = strings.NewReader(s.OK("", strings.Fields(recipe[1])...))
	ids, err := filter.Output()
	if err != nil {
		t.Fatal(err)
	}
	s.OK("", strings.Fields(recipe[3]+" "+string(ids))...)
	if got := s.Deliver(); len(got) != 1 || got[0].Subject != "waited" {
		t.Errorf("the recipe repeats %+v, want only the job that waited", got)
	}
}

// A search that finds nothing suggests no command that destroys data.
func TestFindWithoutHitSuggestsNoErase(t *testing.T) {
	hides(t, cmdtest.Migrated(t).Says(cli.ExitOK, "find --key order-42", "must match exactly"), "erase")
}
