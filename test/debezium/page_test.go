package debezium

import (
	"encoding/json"
	"maps"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// root is the repository's folder.
const root = "../.."

// A page is docs/deliver/debezium.md, or a section of it.
type page struct {
	t    *testing.T
	text string
}

func readPage(t *testing.T) page {
	text, err := os.ReadFile(root + "/docs/deliver/debezium.md")
	ok(t, err)
	return page{t, string(text)}
}

// find returns the first group of the pattern's first match.
func (p page) find(pattern string) string {
	p.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(p.text)
	if match == nil {
		p.t.Fatalf("docs/deliver/debezium.md has nothing that matches %s", pattern)
	}
	return match[1]
}

func (p page) section(title string) page {
	return page{p.t, p.find(`(?s)\n## ` + title + `\n(.*?)\n## `)}
}

func (p page) block(language string) string { return p.find("(?s)```" + language + "\n(.*?)```") }

// says returns code, which the page must quote.
func (p page) says(code string) string {
	p.t.Helper()
	return p.find("`(" + regexp.QuoteMeta(code) + ")`")
}

// config returns the connector's configuration for an engine. Each section changes PostgreSQL's.
func (p page) config(title string) (config map[string]string) {
	ok(p.t, json.Unmarshal([]byte(p.section("PostgreSQL").block("json")), &config))
	if title == "PostgreSQL" {
		return config
	}
	section := p.section(title)
	for pattern := range strings.SplitSeq(section.find("(?s)Remove (`.*?`)\\.\\s"), "`") {
		maps.DeleteFunc(config, func(name, _ string) bool {
			matches, _ := path.Match(pattern, name)
			return matches
		})
	}
	ok(p.t, json.Unmarshal([]byte(section.block("json")), &config))
	return config
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
