//go:build unix

package behavior

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A change is a result that differs from the last release's on purpose. Each test that matches must see the difference.
type change struct {
	test, fact string // regular expressions
	// step quotes the upgrade step in the changelog's top section.
	step string
}

// changes is empty after a release.
var changes = []change{
	{"/start$", "relay on schema 6", "run `outbox migrate` and apply"},
	{"/start$", "relay without a grant", "apply the [grants]"},
	{"/(grants|pgxpool|gorm)$", "a wrapper without Unwrap runs", "wraps a consumer,** give it [a method `Unwrap`]"},
	{"/grants$", "^a relay to nowhere", "A relay with another destination is [refused]"},
	{"/grants$", "^parked .*(--limit 1 --limit|--prefix billing --prefix)", "A flag that takes one value refuses a second, different one."},
	{"/grants$", "^replay .*--since 24h$", "A replay exits with 4 if a purge has reached its span."}, // the test has emptied the done table
	{"/manual's_commands$", "^health( --prefix billing)?$", "A dead letter fails `outbox health`"},
	{"/manual's_commands$", "^replay --prefix billing .*--new-ids$", "`replay --new-ids` refuses a filter that leaves out a key's newer messages"},
	{"/webhooks$", "a lasting 429 ends the job", "A webhook's 429 never costs an attempt"},
	{"/webhooks$", "a lasting 429 leaves dead letters", "A webhook's 429 never costs an attempt"},
	{"/webhooks$", "a host without quota gets few requests", "If a host has one quota for all its URLs"},
	{"/webhooks$", "a lookup's endpoint gets the key", "If its endpoints are your own consumers, set `Config.Full` before you deploy."},
	{"/webhooks$", "a lookup accepts plain headers", "`PlainHeaders` is refused without it."},
}

func TestChangesHaveUpgradeSteps(t *testing.T) {
	text, err := os.ReadFile("../../../CHANGELOG.md")
	must(t, err)
	top := strings.Split(string(text), "\n## ")[1]
	for _, c := range changes {
		if c.step == "" || !strings.Contains(top, c.step) {
			t.Errorf("the changelog's top section lacks the step %q for %q: add it, or remove the change if it is released", c.step, c.fact)
		}
	}
}

// withoutChanges removes the differences that are listed. Each change of this test must explain one.
func withoutChanges(t *testing.T, names []string) []string {
	t.Helper()
	for _, c := range changes {
		if !regexp.MustCompile(c.test).MatchString(t.Name()) {
			continue
		}
		explains := regexp.MustCompile(c.fact).MatchString
		if !slices.ContainsFunc(names, explains) {
			t.Errorf("the working tree equals the release in %q, but changes_test.go lists a change", c.fact)
		}
		names = slices.DeleteFunc(names, explains)
	}
	return names
}
