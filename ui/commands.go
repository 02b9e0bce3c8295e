package ui

import (
	"cmp"
	"html/template"
	"regexp"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/shell"
)

// placeOf returns how a command line reaches box. Without flags, it relies on OUTBOX_DSN.
func placeOf(box *outbox.Outbox, flags string) shell.Place {
	place := shell.Place{Engine: box.Dialect().Name(), Tables: box.Tables(), Flags: shell.Selector(box.Tables())}
	if flags = strings.TrimSpace(flags); flags != "" {
		place.Flags = " " + flags
	}
	return place
}

// place returns how a command line reaches m. Without flags, it relies on OUTBOX_CONFIG.
func (m Member) place() shell.Place {
	flags := cmp.Or(strings.TrimSpace(m.Flags), "--outbox "+shell.Quote(m.Name))
	if m.Outbox == nil {
		return shell.Place{Engine: m.Engine, Flags: " " + flags}
	}
	return placeOf(m.Outbox, flags)
}

// commandLine returns the line that runs a command on the outbox at place.
func commandLine(place shell.Place, name, flags string) string {
	return shell.Visible(strings.TrimSpace("outbox " + name + place.Flags + " " + flags))
}

// quotedCommand matches a command that a text suggests.
var quotedCommand = regexp.MustCompile("`(outbox [^`]+)`")

// advice formats a text that may suggest commands, and completes them for the outbox at place.
func advice(place shell.Place, text string) template.HTML {
	escaped := string(plain(place.Address(text)))
	return template.HTML(quotedCommand.ReplaceAllString(escaped, "<code>$1</code>")) //nolint:gosec // the text is escaped
}

// plain formats a text of the outbox's users. A command in it is not the page's advice.
func plain(text string) template.HTML { return visible(text) }

// Advice formats a text that may suggest commands for the page's outbox.
func (v view) Advice(text string) template.HTML { return advice(v.Place, text) }
