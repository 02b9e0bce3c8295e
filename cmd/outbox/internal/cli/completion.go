package cli

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/internal/operators/shell"
)

func (g *Program) completionCommand() Command {
	scripts := map[string]func(io.Writer) error{"bash": g.completeBash, "zsh": g.completeZsh, "fish": g.completeFish}
	shells := []string{"bash", "zsh", "fish"}
	return Command{
		Name: "completion", Summary: "print a shell completion script",
		Args: " " + strings.Join(shells, "|"), Words: shells,
		Help: `
Prints a completion script for the named shell. Source it at startup, or save it in
the shell's completion directory.`,
		Examples: `
  source <(outbox completion bash)
  outbox completion zsh > "${fpath[1]}/_outbox"
  outbox completion fish > ~/.config/fish/completions/outbox.fish`,
		Setup: func(fs *flag.FlagSet) Action {
			return func(_ context.Context, p *Process) error { return scripts[fs.Arg(0)](p.Stdout) }
		},
	}
}

// commandNames returns the names of all commands, including help.
func (g *Program) commandNames() []string {
	all := []string{"help"}
	for _, c := range g.All() {
		all = append(all, c.Name)
	}
	slices.Sort(all)
	return all
}

// helpTopics returns the arguments of help, separated by spaces.
func (g *Program) helpTopics() string {
	return strings.Join(append(g.commandNames(), environmentTopic), " ")
}

// completeBash writes a script that needs no completion package and works in macOS's bash 3.2.
func (g *Program) completeBash(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, `# Completion of outbox for bash: source <(outbox completion bash)
_outbox() {
    local words= cur=${COMP_WORDS[COMP_CWORD]}
    if ((COMP_CWORD == 1)); then
        words='%s'
    else
        case ${COMP_WORDS[1]} in
        help) words='%s' ;;
`, strings.Join(g.commandNames(), " "), g.helpTopics())
	for _, c := range g.All() {
		words := slices.Clone(c.Words)
		fs, _ := c.Flags()
		for _, f := range described(fs) {
			words = append(words, "--"+f.name)
		}
		fmt.Fprintf(&b, "        %s) words='%s' ;;\n", c.Name, strings.Join(append(words, "--help"), " "))
	}
	b.WriteString(`        esac
    fi
    COMPREPLY=($(compgen -W "$words" -- "$cur"))
}
complete -o default -F _outbox outbox
`)
	_, err := io.WriteString(w, b.String())
	return err
}

// completeZsh writes a script that can be sourced, or loaded from fpath as _outbox.
func (g *Program) completeZsh(w io.Writer) error {
	var b strings.Builder
	b.WriteString(`#compdef outbox
# Completion of outbox for zsh: source <(outbox completion zsh), after compinit.
_outbox() {
    local -a commands
    if ((CURRENT == 2)); then
        commands=(
            'help:explain the program, or a command'
`)
	for _, c := range g.All() {
		fmt.Fprintf(&b, "            %s\n", shell.Quote(c.Name+":"+c.Summary))
	}
	fmt.Fprintf(&b, `        )
        _describe command commands
        return
    fi
    shift words
    ((CURRENT -= 1))
    case $words[1] in
    help) compadd -- %s ;;
`, g.helpTopics())
	escape := strings.NewReplacer("[", `\[`, "]", `\]`, ":", `\:`)
	for _, c := range g.All() {
		fmt.Fprintf(&b, "    %s)\n        _arguments \\\n", c.Name)
		fs, _ := c.Flags()
		for _, f := range described(fs) {
			spec := "--" + f.name + "[" + escape.Replace(f.usage) + "]"
			if f.value != "" {
				spec += ":" + escape.Replace(f.value) + ":_files"
			}
			fmt.Fprintf(&b, "            %s \\\n", shell.Quote(spec))
		}
		if c.Words != nil {
			fmt.Fprintf(&b, "            %s \\\n", shell.Quote("1:argument:("+strings.Join(c.Words, " ")+")"))
		}
		b.WriteString("            '--help[explain the command]' ;;\n")
	}
	b.WriteString(`    esac
}
if [[ $funcstack[1] == _outbox ]]; then
    _outbox "$@"
else
    compdef _outbox outbox
fi
`)
	_, err := io.WriteString(w, b.String())
	return err
}

func (g *Program) completeFish(w io.Writer) error {
	var b strings.Builder
	b.WriteString("# Completion of outbox for fish: outbox completion fish | source\n")
	quote := func(text string) string {
		return "'" + strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace(text) + "'"
	}
	first := "complete -c outbox -n __fish_use_subcommand -f -a %s -d %s\n"
	fmt.Fprintf(&b, first, "help", quote("explain the program, or a command"))
	fmt.Fprintf(&b, "complete -c outbox -n '__fish_seen_subcommand_from help' -f -a %s\n", quote(g.helpTopics()))
	for _, c := range g.All() {
		fmt.Fprintf(&b, first, c.Name, quote(c.Summary))
		of := "complete -c outbox -n '__fish_seen_subcommand_from " + c.Name + "'"
		fs, _ := c.Flags()
		for _, f := range described(fs) {
			takes := ""
			if f.value != "" {
				takes = " -r"
			}
			fmt.Fprintf(&b, "%s -l %s%s -d %s\n", of, f.name, takes, quote(f.usage))
		}
		if c.Words != nil {
			fmt.Fprintf(&b, "%s -f -a %s\n", of, quote(strings.Join(c.Words, " ")))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
