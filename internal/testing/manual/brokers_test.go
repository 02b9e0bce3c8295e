package manual_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Each broker's page opens with compiled Go and the command for both directions, and has the same sections.
func TestBrokerPagesOpenWithGoAndCommand(t *testing.T) {
	inDocs(t)
	first := []string{"## Publishing", "## Consuming", "## TLS and login", "## Where a topic goes", "## What other consumers see", "## Options"}
	heading := regexp.MustCompile(`(?m)^## .*`)
	for _, page := range files(t, "deliver/brokers", ".md") {
		t.Run(filepath.Base(page), func(t *testing.T) {
			text := document(t, page)
			if got := heading.FindAllString(text, len(first)); !slices.Equal(got, first) {
				t.Fatalf("the first sections are %q, want %q", got, first)
			}
			if !goFrom.MatchString(text) {
				t.Error("the page does not name the compiled files that it quotes")
			}
			expectGoAndCommand(t, section(t, text, "Publishing"), "relay.New(", "outbox relay")
			consuming := section(t, text, "Consuming")
			if filepath.Base(page) != "amqp1.md" {
				expectGoAndCommand(t, consuming, ".NewSource(", "outbox receive")
			} else if !strings.Contains(consuming, "cannot read") {
				t.Error("the page does not say that a consumer cannot read from this broker")
			}
		})
	}
}

func expectGoAndCommand(t *testing.T, text, call, command string) {
	t.Helper()
	if code := blocks(text, "go"); len(code) == 0 || !strings.Contains(code[0], call) {
		t.Errorf("the section does not open with Go that has %q", call)
	}
	if !strings.Contains(text, "\n    "+command+" ") {
		t.Errorf("the section does not show the command %q", command)
	}
}
