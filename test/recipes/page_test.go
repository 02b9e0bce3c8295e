package recipes

import (
	"testing"

	"github.com/outbox-suite/outbox/test/internal/pagetest"
)

const (
	root   = "../.."
	folder = root + "/docs/deliver/brokers"
)

// A page is a broker's page.
type page struct{ *pagetest.Page }

func read(t *testing.T, name string) *page {
	t.Helper()
	return &page{pagetest.Read(t, folder+"/"+name+".md")}
}

// command takes the only line of the outbox command that matches.
func (p *page) command(pattern string) program {
	p.T.Helper()
	return program{command: p.Take("^outbox " + pattern)}
}

// functions takes the Go of a relay and of its consumer. They share the first one's imports.
func (p *page) functions(publish, consume string) (relay, consumer program) {
	p.T.Helper()
	source := p.Fenced(`func `+publish+`\(`) + p.Fenced(`func `+consume+`\(`)
	return program{source: source, function: publish}, program{source: source, function: consume}
}
