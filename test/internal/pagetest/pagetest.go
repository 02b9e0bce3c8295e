// Package pagetest takes commands and code from a page of the manual, so that a test can run them as printed.
package pagetest

import (
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// A Page is a page of the manual, or one of its sections. Its methods fail the test if it lacks what they ask for.
type Page struct {
	T       *testing.T
	text    string
	recipes []*Recipe
}

// A Recipe is a fenced block with its fences, or one command or line of an indented block.
type Recipe struct {
	Text string
	// Output has the lines below a command that begins with "$ ".
	Output []string

	block int
	taken atomic.Bool
}

var (
	codeBlock    = regexp.MustCompile("(?m)^ *```(?s:.*?)\n *```$|^\n(?:^(?:    |\t).*\n)+")
	continuation = regexp.MustCompile(` *\\\n *|( \||&&)\n +`)
	codeSpan     = regexp.MustCompile("`([^`]+)`")
	anyHeading   = regexp.MustCompile(`(?m)^#+ `)
)

// Read reads a whole page.
func Read(t *testing.T, path string) *Page {
	t.Helper()
	return parse(t, cmdtest.ReadFile(t, path))
}

// Section reads the text between a heading and the next one of any level.
func Section(t *testing.T, path, heading string) *Page {
	t.Helper()
	text := cmdtest.ReadFile(t, path)
	at := regexp.MustCompile(`(?m)^#+ ` + regexp.QuoteMeta(heading) + `$`).FindStringIndex(text)
	if at == nil {
		t.Fatalf("%s has no heading %q", path, heading)
	}
	return parse(t, anyHeading.Split(text[at[1]:], 2)[0])
}

func parse(t *testing.T, text string) *Page {
	p := &Page{T: t, text: text}
	for i, block := range codeBlock.FindAllString(text, -1) {
		if strings.HasSuffix(block, "```") {
			p.recipes = append(p.recipes, &Recipe{Text: block, block: i})
			continue
		}
		var prompted *Recipe
		for line := range strings.Lines(continuation.ReplaceAllString(block[1:], "$1 ")) {
			command, isPrompted := strings.CutPrefix(strings.TrimSpace(line), "$ ")
			if prompted != nil && !isPrompted {
				prompted.Output = append(prompted.Output, command)
				continue
			}
			r := &Recipe{Text: command, block: i}
			p.recipes = append(p.recipes, r)
			if isPrompted {
				prompted = r
			}
		}
	}
	return p
}

// In returns the same page for another test, such as a subtest. Both know which recipes are taken.
func (p *Page) In(t *testing.T) *Page { return &Page{t, p.text, p.recipes} }

// match returns the recipes that match a regular expression.
func (p *Page) match(pattern string) (all []*Recipe) {
	p.T.Helper()
	wanted := regexp.MustCompile(pattern)
	for _, r := range p.recipes {
		if wanted.MatchString(r.Text) {
			all = append(all, r)
		}
	}
	if all == nil {
		p.T.Fatalf("no recipe on the page matches %s", pattern)
	}
	return all
}

// Recipe takes the only recipe that matches a regular expression.
func (p *Page) Recipe(pattern string) *Recipe {
	p.T.Helper()
	all := p.match(pattern)
	if len(all) > 1 {
		p.T.Fatalf("several recipes match %s:\n%s\n%s", pattern, all[0].Text, all[1].Text)
	}
	all[0].taken.Store(true)
	return all[0]
}

// Take is like [Page.Recipe], but returns the text.
func (p *Page) Take(pattern string) string {
	p.T.Helper()
	return p.Recipe(pattern).Text
}

// Recipes takes all recipes of the blocks in which one matches.
func (p *Page) Recipes(pattern string) (all []*Recipe) {
	p.T.Helper()
	blocks := make(map[int]bool)
	for _, r := range p.match(pattern) {
		blocks[r.block] = true
	}
	for _, r := range p.recipes {
		if blocks[r.block] {
			r.taken.Store(true)
			all = append(all, r)
		}
	}
	return all
}

// Block is like [Page.Recipes], but returns the lines.
func (p *Page) Block(pattern string) (lines []string) {
	p.T.Helper()
	for _, r := range p.Recipes(pattern) {
		lines = append(lines, r.Text)
	}
	return lines
}

// Fenced takes the only fenced block that matches, and returns it without its fences.
func (p *Page) Fenced(pattern string) string {
	p.T.Helper()
	_, code, _ := strings.Cut(p.Take("(?s)^ *```.*"+pattern), "\n")
	return strings.TrimSuffix(code, "```")
}

// LeaveOut takes the recipes that no test can run.
func (p *Page) LeaveOut(pattern, why string) {
	p.T.Helper()
	for _, r := range p.match(pattern) {
		r.taken.Store(true)
		p.T.Logf("not run, because %s: %.60q", why, r.Text)
	}
}

// Left returns the recipes that nobody has taken.
func (p *Page) Left() (texts []string) {
	for _, r := range p.recipes {
		if !r.taken.Load() {
			texts = append(texts, r.Text)
		}
	}
	return texts
}

// Says returns the first group of a regular expression in the page's text.
func (p *Page) Says(pattern string) string {
	p.T.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(p.text)
	if found == nil {
		p.T.Fatalf("nothing on the page matches %s", pattern)
	}
	return found[1]
}

// Quotes is like [Page.Says], but returns the code spans in that text.
func (p *Page) Quotes(pattern string) (all []string) {
	p.T.Helper()
	for _, span := range codeSpan.FindAllStringSubmatch(p.Says(pattern), -1) {
		all = append(all, span[1])
	}
	return all
}
