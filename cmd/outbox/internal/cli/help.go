package cli

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
)

// Width is the most columns that a line of the help takes.
const Width = 80

const about = `outbox operates a transactional outbox. Your service writes messages in its own
transactions, and a relay delivers them at least once, in order per key.`

const examples = `
  # Create an outbox, write a message and publish it
  export OUTBOX_DSN=sqlite:orders.db
  outbox migrate
  echo '{"topic":"orders","key":"42","type":"order.placed"}' | outbox enqueue
  outbox relay --publish stdout: --until-empty

  # List the dead letters, and retry them
  outbox parked --state dead
  outbox requeue --all`

const learnMore = `Learn more:
  outbox help COMMAND      a command's examples and flags
  outbox help environment  the environment variables, with the brokers' logins
  outbox man | man -l -    all of the help on one page
  docs/README.md           the manual, in the source tree
`

// environmentTopic is the only argument of help that is not a command.
const environmentTopic = "environment"

const exitCodes = `Exit codes:
  0    done
  1    failed; the reason is on standard error
  2    usage error: an unknown command or flag, a bad value
  3    a check failed: health found a limit exceeded, a promise was broken, or
       a consumer lacks messages
  4    no verdict: conformance was inconclusive, or messages may be missing
  130  interrupted by SIGINT (Ctrl-C) before it was done, 143 by SIGTERM;
       relay and receive stop cleanly with 0, or at once at a second signal
`

const environment = `Environment, used if the flag is not given:
  OUTBOX_DSN      --dsn, to keep the password out of the process list
  OUTBOX_SCHEMA   --schema
  OUTBOX_PREFIX   --prefix
  OUTBOX_LANES    --lanes
  OUTBOX_CONFIG   --config, the shop file; OUTBOX_DSN wins unless outboxes
                  are selected
  OUTBOX_TO_DSN   --to of move
  OUTBOX_PUBLISH  --publish of relay
  OUTBOX_FROM     --from of receive
  OUTBOX_PRODUCER --from of catch-up and verify, and --producer of receive
  OUTBOX_HTTP     --http of relay and receive

Environment, for settings without a flag:
  OUTBOX_TAIL_DSN  a DSN that bypasses the pooler, for --tail of relay
  OUTBOX_NATS_USER, OUTBOX_NATS_PASSWORD, OUTBOX_NATS_TOKEN
  OUTBOX_KAFKA_USER, OUTBOX_KAFKA_PASSWORD, OUTBOX_KAFKA_TOKEN
  OUTBOX_RABBITMQ_USER, OUTBOX_RABBITMQ_PASSWORD
  OUTBOX_REDIS_USER, OUTBOX_REDIS_PASSWORD
  OUTBOX_AMQP1_USER, OUTBOX_AMQP1_PASSWORD
  OUTBOX_SERVICEBUS_USER, OUTBOX_SERVICEBUS_PASSWORD
  OUTBOX_SERVICEBUS_CONNECTION_STRING
                   the login of relay and receive at the broker
  OUTBOX_WEBHOOK_SECRETS, OUTBOX_WEBHOOK_AUTHORIZATION
                   how the relay signs and authorizes its requests; receive
                   verifies signatures with the secrets
  OUTBOX_UI_TOKEN or OUTBOX_UI_USER, OUTBOX_UI_PASSWORD
                   the login for the page of ui and of relay --http
  OTEL_EXPORTER_OTLP_ENDPOINT
                   where relay sends traces; other OTEL_ variables apply too
  GOGC, GOMEMLIMIT how far the heap of relay may grow
`

// overview returns the text of `outbox help`.
func (g *Program) overview() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\nUsage:\n  outbox COMMAND [flags]\n", fill(about))
	for _, group := range g.groups() {
		fmt.Fprintf(&b, "\n%s:\n", group.Title)
		for _, c := range group.Commands {
			fmt.Fprintf(&b, "  %-12s %s\n", c.Name, c.Summary)
		}
	}
	fmt.Fprintf(&b, "\nExamples:%s\n\nDSNs:\n%s\n%s\n%s", examples, g.DSNForms, exitCodes, learnMore)
	return b.String()
}

func asksForHelp(arg string) bool {
	return slices.Contains([]string{"help", "-h", "-help", "--help"}, arg)
}

func (g *Program) help(ctx context.Context, p *Process, args []string) int {
	var text string
	switch {
	case len(args) == 0 || asksForHelp(args[0]):
		text = g.overview()
	case args[0] == environmentTopic:
		text = environment
	default:
		return g.Run(ctx, p, []string{args[0], "--help"})
	}
	_, err := fmt.Fprint(p.Stdout, text)
	return finish(ctx, p, "help", err)
}

// text returns the command's help, including its flags.
func (c Command) text(fs *flag.FlagSet) string {
	const indent = "        "
	var b strings.Builder
	fmt.Fprintf(&b, "outbox %s: %s.\n\nUsage:\n  %s\n\n", c.Name, c.Summary, c.usage(fs))
	b.WriteString(fill(c.description()))
	for _, s := range c.sections(fs) {
		fmt.Fprintf(&b, "\n%s:\n", s.title)
		for _, f := range s.flags {
			fmt.Fprintf(&b, "  %s\n", f.form())
			for _, line := range Wrap(f.usage, Width-len(indent)) {
				b.WriteString(indent + line + "\n")
			}
		}
	}
	return b.String()
}

// description returns the text between the usage line and the flags.
func (c Command) description() string {
	return "Examples:" + c.Examples + "\n\n" + strings.TrimSpace(c.Help)
}

// usage returns the command's usage line.
func (c Command) usage(fs *flag.FlagSet) string {
	flags := ""
	if len(described(fs)) > 0 {
		flags = " [flags]"
	}
	return "outbox " + c.Name + flags + c.Args
}

// fill wraps the paragraphs of text, except those with an indented line.
func fill(text string) string {
	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		if !strings.Contains("\n"+p, "\n  ") {
			paragraphs[i] = strings.Join(Wrap(p, Width), "\n")
		}
	}
	return strings.Join(paragraphs, "\n\n") + "\n"
}

// Wrap breaks text into lines of at most width bytes, at spaces.
func Wrap(text string, width int) []string {
	var lines []string
	line := ""
	for word := range strings.FieldsSeq(text) {
		if line != "" && len(line)+1+len(word) > width {
			lines = append(lines, line)
			line = ""
		}
		if line != "" {
			line += " "
		}
		line += word
	}
	return append(lines, line)
}
