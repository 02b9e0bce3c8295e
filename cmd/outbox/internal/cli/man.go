package cli

import (
	"context"
	"flag"
	"fmt"
	"io"
	"strings"
)

func (g *Program) manCommand() Command {
	return Command{
		Name: "man", Summary: "print the manual page",
		Help: `
Prints outbox(1), a manual page with the help of all commands.`,
		Examples: `
  outbox man > /usr/local/share/man/man1/outbox.1
  outbox man | man -l -`,
		Setup: func(*flag.FlagSet) Action {
			return func(_ context.Context, p *Process) error { return g.manual(p.Stdout) }
		},
	}
}

// manual writes the page in the macros of man(7).
func (g *Program) manual(w io.Writer) error {
	var b strings.Builder
	version, _ := Build()
	fmt.Fprintf(&b, ".TH OUTBOX 1 \"%s\" \"outbox %s\" \"User Commands\"\n", builtFrom(), roff(version))
	b.WriteString(".nh\n.ad l\n") // do not hyphenate variable names
	b.WriteString(".SH NAME\noutbox \\- operate a transactional outbox\n" +
		".SH SYNOPSIS\n.B outbox\n.I command\n.RI [ flags ]\n" +
		".SH DESCRIPTION\n")
	b.WriteString(roffText(about + "\n\nOne outbox needs no configuration file; for many, --config names a shop file.\n\n" +
		"Examples:" + examples + "\n\nDSNs:\n" + g.DSNForms))
	for _, group := range g.groups() {
		fmt.Fprintf(&b, ".SH %s\n", roff(strings.ToUpper(group.Title)))
		for _, c := range group.Commands {
			b.WriteString(c.manual())
		}
	}
	b.WriteString(".SH ENVIRONMENT\n" + roffText(environment))
	b.WriteString(".SH EXIT STATUS\n" + roffText(exitCodes))
	_, err := io.WriteString(w, b.String())
	return err
}

// manual returns the command's part of the page.
func (c Command) manual() string {
	var b strings.Builder
	fs, _ := c.Flags()
	fmt.Fprintf(&b, ".SS %s\n%s.\n", roff(c.usage(fs)), roff(strings.ToUpper(c.Summary[:1])+c.Summary[1:]))
	b.WriteString(".PP\n" + roffText(c.description()))
	for _, s := range c.sections(fs) {
		fmt.Fprintf(&b, ".PP\n.I %s:\n", roff(s.title))
		for _, f := range s.flags {
			fmt.Fprintf(&b, ".TP\n.B %s\n%s\n", roff(f.form()), roff(f.usage))
		}
	}
	return b.String()
}

// roffText formats help text. Indented lines stay verbatim; the others fill paragraphs.
func roffText(text string) string {
	var b strings.Builder
	asIs, gap := false, false
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		if line == "" {
			gap = true
			continue
		}
		indented := strings.HasPrefix(line, "  ")
		switch {
		case indented && !asIs:
			b.WriteString(".PP\n.RS\n.nf\n")
		case indented && gap:
			b.WriteString("\n")
		case !indented && asIs:
			b.WriteString(".fi\n.RE\n.PP\n")
		case gap:
			b.WriteString(".PP\n")
		}
		asIs, gap = indented, false
		b.WriteString(roff(strings.TrimPrefix(line, "  ")) + "\n")
	}
	if asIs {
		b.WriteString(".fi\n.RE\n")
	}
	return b.String()
}

// roff escapes a line.
func roff(line string) string {
	line = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "^", `\(ha`, "~", `\(ti`, `"`, `\(dq`).Replace(line)
	if strings.HasPrefix(line, ".") {
		return `\&` + line
	}
	return line
}
