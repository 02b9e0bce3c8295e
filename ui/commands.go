package ui

import (
	"cmp"
	"html/template"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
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

// command returns a command for the page's outbox, with a limit unless that is 0.
func (p *Page) command(name, flags string, limit int) shell.Command {
	if limit > 0 {
		flags += " --limit " + strconv.Itoa(limit)
	}
	return p.place.Command(name, flags)
}

// code formats a command for a sentence. One with blanks does not look as if it could be pasted.
func code(c shell.Command) template.HTML {
	text := template.HTMLEscapeString(c.Line + c.Note())
	if len(c.Blanks) == 0 {
		text = "<code>" + text + "</code>"
	}
	return template.HTML(text) //nolint:gosec // the text is escaped
}

// advice formats a text that may suggest commands, and completes them for the outbox at place.
func advice(place shell.Place, text string) template.HTML {
	html := place.Format(text, func(c shell.Command) string { return string(code(c)) }, func(s string) string { return string(plain(s)) })
	return template.HTML(html) //nolint:gosec // each part is escaped
}

// plain formats a text of the outbox's users. A command in it is not the page's advice.
func plain(text string) template.HTML { return visible(text) }

// Advice formats a text that may suggest commands for the page's outbox.
func (v view) Advice(text string) template.HTML { return advice(v.Place, text) }

// IfAbandoned says how to remove a subscriber of the page's outbox.
func (v view) IfAbandoned(name string) template.HTML {
	return v.Advice(statusreport.IfAbandoned(v.Place, name))
}

// Code formats a command for a sentence.
func (view) Code(c shell.Command) template.HTML { return code(c) }
