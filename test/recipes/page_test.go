package recipes

import (
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

const (
	root   = "../.."
	folder = root + "/docs/deliver/brokers"
)

// A page is a broker's page. Its methods fail the test if it lacks what they ask for.
type page struct {
	t       *testing.T
	text    string
	recipes []*recipe
}

// A recipe is a fenced block with its fences, or one command or line of an indented block.
type recipe struct {
	text  string
	block int
	taken bool
}

var (
	codeBlock    = regexp.MustCompile("(?m)^ *```(?s:.*?)\n *```$|(?:^(?:    |\t).*\n)+")
	continuation = regexp.MustCompile(` *\\\n *`)
	codeSpan     = regexp.MustCompile("`([^`]+)`")
)

func read(t *testing.T, name string) *page {
	t.Helper()
	p := &page{t: t, text: cmdtest.ReadFile(t, folder+"/"+name+".md")}
	for i, block := range codeBlock.FindAllString(p.text, -1) {
		if strings.HasSuffix(block, "```") {
			p.recipes = append(p.recipes, &recipe{text: block, block: i})
			continue
		}
		for line := range strings.Lines(continuation.ReplaceAllString(block, " ")) {
			p.recipes = append(p.recipes, &recipe{text: strings.TrimSpace(line), block: i})
		}
	}
	return p
}

// match returns the recipes that match a regular expression.
func (p *page) match(pattern string) (all []*recipe) {
	p.t.Helper()
	wanted := regexp.MustCompile(pattern)
	for _, r := range p.recipes {
		if wanted.MatchString(r.text) {
			all = append(all, r)
		}
	}
	if all == nil {
		p.t.Fatalf("no recipe on the page matches %s", pattern)
	}
	return all
}

// take returns the only recipe that matches.
func (p *page) take(pattern string) string {
	p.t.Helper()
	all := p.match(pattern)
	if len(all) > 1 {
		p.t.Fatalf("several recipes match %s; give each a trial:\n%s\n%s", pattern, all[0].text, all[1].text)
	}
	all[0].taken = true
	return all[0].text
}

// block takes all lines of the blocks in which a line matches.
func (p *page) block(pattern string) (lines []string) {
	p.t.Helper()
	blocks := make(map[int]bool)
	for _, r := range p.match(pattern) {
		blocks[r.block] = true
	}
	for _, r := range p.recipes {
		if blocks[r.block] {
			r.taken = true
			lines = append(lines, r.text)
		}
	}
	return lines
}

// fenced takes the only fenced block that matches, and returns it without its fences.
func (p *page) fenced(pattern string) string {
	p.t.Helper()
	_, code, _ := strings.Cut(p.take("(?s)^```.*"+pattern), "\n")
	return strings.TrimSuffix(code, "```")
}

// command takes the only line of the outbox command that matches.
func (p *page) command(pattern string) program {
	p.t.Helper()
	return program{command: p.take("^outbox " + pattern)}
}

// functions takes the Go of a relay and of its consumer. They share the first one's imports.
func (p *page) functions(publish, consume string) (relay, consumer program) {
	p.t.Helper()
	source := p.fenced(`func `+publish+`\(`) + p.fenced(`func `+consume+`\(`)
	return program{source: source, function: publish}, program{source: source, function: consume}
}

// leaveOut takes the recipes that no test can run.
func (p *page) leaveOut(pattern, why string) {
	p.t.Helper()
	for _, r := range p.match(pattern) {
		r.taken = true
		p.t.Logf("not run, because %s: %.60q", why, r.text)
	}
}

// says returns the first group of a regular expression in the page's text.
func (p *page) says(pattern string) string {
	p.t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(p.text)
	if found == nil {
		p.t.Fatalf("nothing on the page matches %s", pattern)
	}
	return found[1]
}

// quotes is like says, but returns the code spans in that text.
func (p *page) quotes(pattern string) (all []string) {
	p.t.Helper()
	for _, span := range codeSpan.FindAllStringSubmatch(p.says(pattern), -1) {
		all = append(all, span[1])
	}
	return all
}
