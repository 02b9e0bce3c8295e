// Command outbox operates a transactional outbox. It creates the tables, runs relays, shows
// waiting and stuck messages, and lets an operator act on them. `outbox help` lists the
// commands; `outbox COMMAND --help` explains one.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	textpkg "github.com/outbox-suite/outbox/internal/text"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/internal/secret"
)

func main() {
	conformance.Child(reopen) // does not return in a child process of the suite
	outboxProgram.main()
}

var outboxProgram = cliProgram{
	commands: []command{
		schemaCommand, migrateCommand, moveCommand,
		enqueueCommand, relayCommand, configCommand,
		statusCommand, healthCommand, parkedCommand, findCommand, showCommand,
		requeueCommand, discardCommand, replayCommand, purgeCommand, eraseCommand, auditCommand, uiCommand,
		conformanceCommand, benchCommand, demoCommand,
	},
	dsnForms: dsnForms(),
	trimDSN:  trimDSN,
}

// A cliProgram is a set of commands. It adds help, completion, man and version.
type cliProgram struct {
	commands []command           // in the order of the help
	dsnForms string              // for the help
	trimDSN  func(string) string // for OUTBOX_DSN
}

// main runs the process's command line and exits.
func (g *cliProgram) main() {
	ctx, stop := signals(context.Background())
	code := g.run(ctx, &process{stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr, getenv: os.Getenv}, os.Args[1:])
	stop()
	os.Exit(code)
}

// Exit codes, as documented in `outbox help` and docs/cli.md.
const (
	exitOK           = 0
	exitFailed       = 1
	exitUsage        = 2
	exitFinding      = 3   // a check ran and failed
	exitInconclusive = 4   // a check has no verdict
	exitSignal       = 128 // plus the signal's number
)

// process holds a command's standard streams and environment.
type process struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	getenv         func(string) string
}

// tell writes to standard error and ignores write errors.
func (p *process) tell(format string, args ...any) {
	_, _ = fmt.Fprintf(p.stderr, format, args...)
}

// trimmed returns p with an environment whose values have no surrounding white space.
// Values from secret stores and .env files often end in a line break.
func (g *cliProgram) trimmed(p *process) *process {
	q := *p
	q.getenv = func(name string) string {
		if name == "OUTBOX_DSN" {
			return g.trimDSN(p.getenv(name))
		}
		return secret.Trim(p.getenv(name))
	}
	return &q
}

// command is a subcommand.
type command struct {
	name    string
	summary string // one line
	args    string // follows the flags in the usage line
	help    string // what it does, and an example
	// words lists the valid values of the positional argument; nil if there is none.
	words []string
	// setup defines the flags and returns the action that uses them.
	setup func(fs *flag.FlagSet) action
}

// An action does the work of a command.
type action func(ctx context.Context, p *process) error

// all returns the program's commands and the built-in ones.
func (g *cliProgram) all() []command {
	return append(slices.Clip(g.commands), g.completionCommand(), g.manCommand(), versionCommand)
}

// usageError is a mistake in how the command was called.
type usageError struct{ error }

// usagef returns an error that ends the command with [exitUsage].
func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// asUsage is like [usagef] for an existing error. It returns nil for nil.
func asUsage(err error) error {
	if err == nil {
		return nil
	}
	return usageError{err}
}

// isUsage reports whether err is a mistake in how the command was called.
func isUsage(err error) bool { return errors.As(err, new(usageError)) }

func (e usageError) Unwrap() error { return e.error }

var (
	// errFinding means that a check failed, and that the command has printed why.
	errFinding = errors.New("a check failed")
	// errInconclusive means that a check has no verdict.
	errInconclusive = errors.New("no promise was broken, but some scenarios have no verdict; their lines say what to change")
	// errClosed means that nobody reads standard output any more.
	errClosed = errors.New("standard output was closed by its reader")
)

// interrupted is the cause of a context that a signal ended.
type interrupted struct{ signal syscall.Signal }

func (i interrupted) Error() string { return "interrupted by signal " + i.signal.String() }

// signals returns a context that is canceled by the first SIGINT, SIGTERM or SIGHUP. A second
// signal ends the process.
func signals(parent context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(parent)
	caught := make(chan os.Signal, 2)
	signal.Notify(caught, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	go func() {
		s, ok := <-caught
		if !ok {
			return
		}
		number, _ := s.(syscall.Signal)
		cancel(interrupted{number})
		if _, ok := <-caught; ok {
			os.Exit(exitSignal + int(number))
		}
	}()
	return ctx, func() {
		signal.Stop(caught)
		close(caught)
		cancel(nil)
	}
}

// run runs a command line and returns the exit code.
func (g *cliProgram) run(ctx context.Context, p *process, args []string) int {
	if len(args) == 0 {
		p.tell("%s", g.overview())
		return exitUsage
	}
	p = g.trimmed(p)
	name, args := args[0], args[1:]
	switch name {
	case "help", "-h", "-help", "--help":
		return g.help(ctx, p, args)
	case "-v", "-version", "--version":
		name = "version"
	}
	c, ok := g.find(name)
	if !ok {
		hint := suggestion(name, g.commandNames())
		if strings.HasPrefix(name, "-") {
			hint = ": flags go after the command"
		}
		p.tell("outbox: unknown command %s%s\nRun `outbox help` for the list.\n", shown(name), hint)
		return exitUsage
	}
	err := c.run(ctx, p, args)
	return finish(ctx, p, c.name, err)
}

// finish prints err and returns the exit code.
func finish(ctx context.Context, p *process, name string, err error) int {
	stopped := interrupted{}
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, errFinding):
		return exitFinding
	case errors.Is(err, errInconclusive):
		p.tell("outbox %s: %v\n", name, err)
		return exitInconclusive
	case isUsage(err), errors.Is(err, outbox.ErrInvalid):
		p.tell("outbox %s: %v\nRun `outbox %s --help` for its flags and an example.\n", name, err, name)
		return exitUsage
	case errors.As(context.Cause(ctx), &stopped):
		p.tell("outbox %s: %v: %v\n", name, stopped, err)
		return exitSignal + int(stopped.signal)
	default:
		p.tell("outbox %s: %v\n", name, err)
		return exitFailed
	}
}

// run parses the flags and runs the command.
func (c command) run(ctx context.Context, p *process, args []string) error {
	fs, do := c.flags()
	if len(args) > 1 && slices.Contains(c.words, args[0]) { // flags may follow the word
		args = append(slices.Clone(args[1:]), args[0])
	}
	switch err := fs.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		_, err := fmt.Fprint(p.stdout, c.text(fs))
		return err
	case err != nil:
		return usageError{flagError(err, fs)}
	case c.words == nil && fs.NArg() > 0:
		return usagef("unexpected argument %s: everything is given by flags", shown(fs.Arg(0)))
	case fs.NArg() > 1 && fs.Lookup("config") != nil:
		return usagef("takes one argument: %s; give the file as --config FILE", strings.Join(c.words, ", "))
	case c.words != nil && (fs.NArg() != 1 || !slices.Contains(c.words, fs.Arg(0))):
		return usagef("takes one argument: %s", strings.Join(c.words, ", "))
	}
	return do(ctx, p)
}

// flags returns the command's flags and the action to run after parsing them.
func (c command) flags() (*flag.FlagSet, action) {
	fs := flag.NewFlagSet(c.name, flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	return fs, c.setup(fs)
}

// flagError rewrites err to spell flags as the help does and to suggest a similar flag.
func flagError(err error, fs *flag.FlagSet) error {
	meant := ""
	if name, unknown := strings.CutPrefix(err.Error(), "flag provided but not defined: -"); unknown {
		var names []string
		fs.VisitAll(func(f *flag.Flag) { names = append(names, "--"+f.Name) })
		meant = suggestion("--"+strings.TrimPrefix(name, "-"), names)
		if name == "outbox" && fs.Lookup("schema") != nil {
			dsn := "--dsn"
			if fs.Lookup("from") != nil {
				dsn = "--from"
			}
			meant = "; choose one outbox with " + dsn + ", --schema and --prefix"
		}
	}
	number := "give a number"
	if _, name, ok := strings.Cut(err.Error(), "for flag -"); ok {
		name, _, _ = strings.Cut(name, ":")
		if f := fs.Lookup(name); f != nil && isDuration(f.Value) {
			number = "give a duration, for example 500ms or 15s"
		}
	}
	return errors.New(strings.NewReplacer(
		"provided but not defined: -", "is not known: --",
		"for flag -", "for flag --",
		": parse error", ": "+number,
		": value out of range", ": the number is too large",
		"needs an argument: -", "needs an argument: --",
	).Replace(err.Error()) + meant)
}

func isDuration(v flag.Value) bool {
	getter, ok := v.(flag.Getter)
	if !ok {
		return false
	}
	_, ok = getter.Get().(time.Duration)
	return ok
}

// shown quotes an argument for an error text, unless it may hold a password.
func shown(arg string) string {
	if strings.ContainsAny(arg, "@=/") {
		return "(not shown, it may hold a password)"
	}
	return fmt.Sprintf("%q", textpkg.Clip(arg, 65))
}

// find returns the command with the given name.
func (g *cliProgram) find(name string) (command, bool) {
	for _, c := range g.all() {
		if c.name == name {
			return c, true
		}
	}
	return command{}, false
}

// suggestion proposes the entry of names that is closest to name.
func suggestion(name string, names []string) string {
	best, least := "", 3
	for _, n := range names {
		if d := distance(name, n); d < least || (len(strings.Trim(name, "-")) >= 3 && strings.HasPrefix(n, name)) {
			best, least = n, d
		}
	}
	if best == "" {
		return ""
	}
	return fmt.Sprintf(", did you mean %q?", best)
}

// distance returns the edit distance between a and b.
func distance(a, b string) int {
	if len(a) > 32 {
		return len(a)
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// ignoreBrokenPipe makes a write to a closed standard output fail instead of ending the
// process, until restore is called.
func ignoreBrokenPipe() (restore func()) {
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE)
	return func() { signal.Stop(broken) }
}

// numberFlag defines a flag that takes a number above 0.
func numberFlag(fs *flag.FlagSet, p *int, name, usage string) {
	fs.Func(name, usage, func(s string) error {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			return errors.New("give a number above 0")
		}
		*p = n
		return nil
	})
}
