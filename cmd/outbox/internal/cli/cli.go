// Package cli runs a command line: flags, help, manual page, completion, output and exit codes.
// It knows no database and no broker.
package cli

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/internal/helpers/configerr"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// A Program is a set of commands. It adds help, completion, man and version.
type Program struct {
	Groups   []Group             // in the order of the help
	DSNForms string              // the syntax of DSNs, shown in the help
	TrimDSN  func(string) string // cleans the value of OUTBOX_DSN
}

// A Group holds the commands for one task, common ones first.
type Group struct {
	Title    string
	Commands []Command
}

// Main runs the process's command line and exits.
func (g *Program) Main() {
	ctx, stop := signals(context.Background())
	code := g.Run(ctx, &Process{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv}, os.Args[1:])
	stop()
	os.Exit(code)
}

// Process holds a command's standard streams and environment.
type Process struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string
}

// Tell writes to standard error and ignores write errors. It escapes what could control the terminal.
func (p *Process) Tell(format string, args ...any) {
	_, _ = io.WriteString(p.Stderr, EscapedLines(fmt.Sprintf(format, args...)))
}

// trimmed returns p with an environment whose values have no surrounding white space.
// Values from secret stores and .env files often end in a line break.
func (g *Program) trimmed(p *Process) *Process {
	q := *p
	q.Getenv = func(name string) string {
		if name == "OUTBOX_DSN" {
			return g.TrimDSN(p.Getenv(name))
		}
		return secret.Trim(p.Getenv(name))
	}
	return &q
}

// Command is a subcommand.
type Command struct {
	Name    string
	Summary string // one line
	Args    string // follows the flags in the usage line
	Help    string // what it does; paragraphs are filled, and indented lines stay as they are
	// Examples holds indented command lines.
	Examples string
	// Keywords holds other people's names for the task, separated by spaces. They suggest the command, and never run it.
	Keywords string
	// FlagGroups orders the flags in the help. It may leave out those of sharedGroups.
	FlagGroups []FlagGroup
	// Words lists the valid values of the positional argument; nil if there is none.
	Words []string
	// Bare names a flag that each bare argument sets, before or after the other flags. Default: none.
	Bare string
	// Setup defines the flags and returns the action that uses them.
	Setup func(fs *flag.FlagSet) Action
}

// An Action does the work of a command.
type Action func(ctx context.Context, p *Process) error

// groups returns the program's groups and that of the built-in commands.
func (g *Program) groups() []Group {
	builtIn := Group{"Other commands", []Command{g.completionCommand(), g.manCommand(), versionCommand}}
	return append(slices.Clip(g.Groups), builtIn)
}

// All returns the program's commands and the built-in ones.
func (g *Program) All() []Command {
	var all []Command
	for _, group := range g.groups() {
		all = append(all, group.Commands...)
	}
	return all
}

// Run runs a command line and returns the exit code.
func (g *Program) Run(ctx context.Context, p *Process, args []string) int {
	if len(args) == 0 {
		p.Tell("%s", g.overview())
		return ExitUsage
	}
	p = g.trimmed(p)
	name, args := args[0], args[1:]
	if asksForHelp(name) {
		return g.help(ctx, p, args)
	}
	switch name {
	case "-v", "-version", "--version":
		name = "version"
	}
	c, ok := g.Find(name)
	if !ok {
		hint := g.suggestCommand(name)
		if strings.HasPrefix(name, "-") {
			hint = ": flags go after the command"
		}
		p.Tell("outbox: unknown command %s%s\nRun `outbox help` for the list.\n", Shown(name), hint)
		return ExitUsage
	}
	err := c.run(ctx, p, args)
	return finish(ctx, p, c.Name, err)
}

// run parses the flags and runs the command.
func (c Command) run(ctx context.Context, p *Process, args []string) error {
	fs, do := c.Flags()
	if len(args) > 1 && slices.Contains(c.Words, args[0]) { // flags may follow the word
		args = append(slices.Clone(args[1:]), args[0])
	}
	endWatch := watchRepeats(fs)
	err := fs.Parse(args)
	for err == nil && c.Bare != "" && fs.NArg() > 0 {
		if bad := fs.Set(c.Bare, fs.Arg(0)); bad != nil {
			return Usagef("argument %s: %w", Shown(fs.Arg(0)), bad)
		}
		err = fs.Parse(fs.Args()[1:])
	}
	repeated := endWatch()
	switch {
	case errors.Is(err, flag.ErrHelp):
		_, err := fmt.Fprint(p.Stdout, c.text(fs))
		return err
	case err != nil:
		return usageError{flagError(err, fs)}
	case repeated != nil:
		return repeated
	case c.Words == nil && fs.NArg() > 0:
		return Usagef("unexpected argument %s: everything is given by flags", Shown(fs.Arg(0)))
	case fs.NArg() > 1 && fs.Lookup("config") != nil:
		return Usagef("takes one argument: %s; give the file as --config FILE", strings.Join(c.Words, ", "))
	case c.Words != nil && (fs.NArg() != 1 || !slices.Contains(c.Words, fs.Arg(0))):
		return Usagef("takes one argument: %s", strings.Join(c.Words, ", "))
	}
	return configerr.Rename(do(ctx, p), func(key string) string { return typedName(fs, key) })
}

// Flags returns the command's flags and the action to run after parsing them.
func (c Command) Flags() (*flag.FlagSet, Action) {
	fs := flag.NewFlagSet(c.Name, flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	return fs, c.Setup(fs)
}

// Find returns the command with the given name.
func (g *Program) Find(name string) (Command, bool) {
	for _, c := range g.All() {
		if c.Name == name {
			return c, true
		}
	}
	return Command{}, false
}
