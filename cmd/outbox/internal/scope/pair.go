package scope

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/broker"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/shopfile"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	shellword "github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/receive"
)

// PairHelp ends the help of the commands that take a pair.
const PairHelp = `

--from and --to each take a DSN, or a name in the shop file of --config. Without --to,
the usual flags and OUTBOX_DSN name the consumer. The producer is only read: its user
needs no more than the reader's role of outbox schema --grants.

` + broker.ProducerOptions + `

The consumer's DSN takes prefix and schema. A shop file has these settings itself, and
the topics too if the consumer's entry names its producers, or subscribes to one.`

// PairFlags holds the flags that choose a producer, one of its consumers, and the topics between them.
type PairFlags struct {
	// Fills is set if the command stores the producer's messages, and so needs the settings of its relay.
	Fills bool
	// InboxSuffices is set if the consumer may have no other table than its inbox.
	InboxSuffices bool

	scope    Scope
	from, to string
	topics   []string
}

// Define defines the flags in fs.
func (f *PairFlags) Define(fs *flag.FlagSet) {
	f.scope.Flags(fs)
	fs.Lookup("config").Usage = "the shop `file` that has the names of --from and --to; default: OUTBOX_CONFIG"
	name := fs.Lookup("outbox")
	name.Usage = "the consumer's `name` in the shop file, in place of --to"
	name.Value = struct{ flag.Value }{name.Value} // no longer a list, so a second value is refused
	fs.Func("from", "the `producer`: a DSN or a name; for a DSN prefer OUTBOX_PRODUCER, which the process list does not show", database.SetDSN(&f.from))
	fs.Func("to", "the `consumer`: a DSN or a name; default: the outbox of OUTBOX_DSN", database.SetDSN(&f.to))
	cli.ListFlag(fs, "topic", "a `topic` that the consumer gets, as the producer names it; may be repeated", func(topic string) error {
		if topic == "" {
			return errors.New("is empty: name a topic")
		}
		if !slices.Contains(f.topics, topic) {
			f.topics = append(f.topics, topic)
		}
		return nil
	})
}

// A Pair is a producer and one of its consumers, both open.
type Pair struct {
	Producer receive.Producer
	Consumer *database.Opened
	// Receive holds the consumer's settings, if a shop file has them.
	Receive receive.Config

	from, to side
}

// A side is one outbox of a pair.
type side struct {
	*database.Opened
	config string // the shop file that names it, if any
	member Member // in that file
	flags  string // choose it in a suggested command
	blank  string // the placeholder in flags, if any
}

// Open opens both outboxes. The caller must close the pair.
func (f *PairFlags) Open(ctx context.Context, p *cli.Process) (_ *Pair, err error) {
	s := &f.scope
	from := cmp.Or(f.from, p.Getenv("OUTBOX_PRODUCER"))
	switch {
	case from == "":
		return nil, cli.Usagef("no producer: give --from or set OUTBOX_PRODUCER")
	case f.to != "" && (s.DSN != "" || s.Schema != "" || s.Prefix != "" || s.Lanes != 0 || len(s.Names) > 0):
		return nil, cli.Usagef("--to names the consumer: leave out --dsn, --schema, --prefix, --lanes and --outbox; a DSN takes options, as in #prefix=billing")
	}
	pair := new(Pair)
	if pair.from, err = f.openProducer(ctx, p, from, &pair.Producer); err != nil {
		return nil, fmt.Errorf("producer: %w", err)
	}
	if pair.to, err = f.openConsumer(ctx, p); err != nil {
		pair.from.Close()
		return nil, fmt.Errorf("consumer: %w", err)
	}
	if err := f.complete(ctx, p, pair); err != nil {
		pair.Close()
		return nil, err
	}
	return pair, nil
}

func (f *PairFlags) openProducer(ctx context.Context, p *cli.Process, given string, from *receive.Producer) (s side, err error) {
	if isName(given) {
		return f.openNamed(ctx, p, "--from", given)
	}
	t, parsed, err := broker.ParseProducer(given)
	if err != nil {
		return s, err
	}
	*from = parsed
	options := url.Values{"topic_prefix": {from.TopicPrefix}, "source": {from.Source}}
	s, err = openAt(ctx, p, t, "--from", options, "PRODUCER")
	if f.from == "" && s.blank != "" {
		s.flags, s.blank = "", "" // OUTBOX_PRODUCER has it
	}
	return s, err
}

func (f *PairFlags) openConsumer(ctx context.Context, p *cli.Process) (s side, err error) {
	switch {
	case f.to == "":
		return f.openUsual(ctx, p)
	case isName(f.to):
		return f.openNamed(ctx, p, "--to", f.to)
	}
	t, err := broker.ParseConsumer(f.to)
	if err != nil {
		return s, err
	}
	t.MayLackTables = f.InboxSuffices
	return openAt(ctx, p, t, "--to", url.Values{}, "CONSUMER")
}

// openUsual opens the consumer as other commands open their outbox.
func (f *PairFlags) openUsual(ctx context.Context, p *cli.Process) (s side, err error) {
	usual := &Scope{Target: f.scope.Target, file: f.scope.file, Names: f.scope.Names, told: true}
	usual.MayLackTables = f.InboxSuffices
	switch {
	case len(usual.Names) > 0:
		usual.Config = f.scope.Config
	case usual.DSN == "" && p.Getenv("OUTBOX_DSN") == "":
		return s, cli.Usagef("it is not named: give --to, or set OUTBOX_DSN")
	}
	s.Opened, s.member, err = usual.only(ctx, p)
	if err != nil {
		return s, err
	}
	s.config, s.flags = usual.Config, s.Flags()
	if usual.IsShop() {
		s.flags = " --to " + shellword.Quote(s.Name)
	} else if strings.HasPrefix(s.flags+" ", shellword.AnyDSN+" ") {
		s.blank = "DSN"
	}
	return s, nil
}

// isName reports whether the value of --from or --to names an outbox of a shop file, and not a DSN.
func isName(given string) bool {
	entry, _, _ := strings.Cut(given, "/")
	return shopfile.IsName(entry)
}

func (f *PairFlags) openNamed(ctx context.Context, p *cli.Process, flagName, name string) (s side, err error) {
	s.config = cmp.Or(f.scope.Config, p.Getenv("OUTBOX_CONFIG"))
	if s.config == "" {
		return s, cli.Usagef("%s is no DSN: write one as sqlite:orders.db or postgres://user@host/database, or give the shop file that has this name as --config", cli.Shown(name))
	}
	if f.scope.file == nil { // a pipe can be read only once
		if f.scope.file, err = shopfile.Read(s.config); err != nil {
			return s, err
		}
	}
	named := &Scope{Config: s.config, file: f.scope.file, Names: []string{name}}
	named.MayLackTables = f.InboxSuffices && flagName == "--to"
	s.Opened, s.member, err = named.only(ctx, p)
	if errors.Is(err, errSeveral) {
		err = cli.Usagef("%s has several outboxes: give one as %s; %s lists them", cli.Shown(name), flagName, named.listCommand())
	}
	if err == nil {
		s.flags = " " + flagName + " " + shellword.Quote(s.Name)
	}
	return s, err
}

// openAt opens the outbox of a DSN with options. If the DSN may hold a secret, suggested commands have blank in its place.
func openAt(ctx context.Context, p *cli.Process, t database.Target, flagName string, options url.Values, blank string) (s side, err error) {
	s.Opened, err = t.Open(ctx, p)
	if err != nil {
		return s, err
	}
	dsn, ok := s.Engine.Shown(t.DSN)
	if !ok {
		s.flags, s.blank = " "+flagName+" "+blank, blank
		return s, nil
	}
	options.Set("schema", t.Schema)
	if t.Prefix != outbox.DefaultPrefix || strings.Contains(dsn, "#") { // only the last # begins the options
		options.Set("prefix", t.Prefix)
	}
	for name := range options {
		if options.Get(name) == "" {
			options.Del(name)
		}
	}
	if len(options) > 0 {
		dsn += "#" + options.Encode()
	}
	s.flags = " " + flagName + " " + shellword.Quote(dsn)
	return s, nil
}

// complete adds what the shop file says about the pair, and checks that the producer may be read.
func (f *PairFlags) complete(ctx context.Context, p *cli.Process, pair *Pair) (err error) {
	from, producer, consumer := &pair.Producer, pair.from.member, pair.to.member
	from.Outbox, pair.Consumer = pair.from.Outbox, pair.to.Opened
	if producer.entry != nil && f.Fills {
		from.TopicPrefix, from.Source, err = producer.entry.Publishes(p, producer.Tables.Schema)
		if err != nil {
			return fmt.Errorf("producer: its publisher may have a topic prefix: %w", err)
		}
	}
	if consumer.entry != nil {
		pair.Receive = consumer.entry.Flags.Receive
		if producer.entry != nil {
			from.Topics = consumer.entry.TopicsFrom(producer.Name)
			if consumer.entry.SubscribesTo(producer.Name) { // its messages never pass the broker
				from.TopicPrefix = ""
			}
		}
	}
	if len(f.topics) > 0 {
		from.Topics = f.topics
	}
	if len(from.Topics) == 0 {
		return cli.Usagef("no topic: give --topic for each topic that the consumer gets from this producer")
	}
	if err := engine.Of(pair.from).Require(ctx, pair.from.DB(), engine.Reader); err != nil {
		return fmt.Errorf("producer: %w", pair.from.AddressError(err))
	}
	return nil
}

// Close closes both databases.
func (p *Pair) Close() {
	p.from.Close()
	p.to.Close()
}

// Command returns a command for the pair and its topics. The flags' values must be quoted.
func (p *Pair) Command(name, flags string) shellword.Command {
	var line strings.Builder
	if config := cmp.Or(p.from.config, p.to.config); config != "" {
		line.WriteString(shellword.Shop(config))
	}
	line.WriteString(p.from.flags + p.to.flags)
	for _, topic := range p.Producer.Topics {
		line.WriteString(" --topic " + shellword.Quote(topic))
	}
	blanks := slices.DeleteFunc([]string{p.from.blank, p.to.blank}, func(blank string) bool { return blank == "" })
	return shellword.Place{}.Command(name+line.String(), flags, blanks...)
}
