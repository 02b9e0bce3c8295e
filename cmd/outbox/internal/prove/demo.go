package prove

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/harness/demo"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
)

// Demo is the command outbox demo.
var Demo = cli.Command{
	Name: "demo", Summary: "run an example application and kill a relay midway",
	Keywords: "example try",
	Help: `
Runs a small order service from end to end. Writers change orders and enqueue messages
in the same transactions; some roll back and some commit late. Two relay processes
publish to a shared file. A consumer applies each message once, though its handler
fails now and then and it reads the file twice. One relay is killed with SIGKILL and
replaced. Finally the demo compares the databases with the file. It exits with 3 if a
promise did not hold.

With --publish the relays publish to a temporary, randomly named stream, and the
demo checks that instead of the file. Give a NATS URL as for relay, without options
that choose the destination.

Without --dsn it uses an embedded database in a temporary folder. With --dsn it
creates and removes randomly named tables; the user needs the right to create
tables.

With --shop one relay process serves three services on SQLite files, and one more on
each --dsn. After the kill, outbox move carries one service with its waiting messages
to the first --dsn, or else to another file. That user must also be allowed to create
triggers.

With --subscribers there is no broker and no file: three consumers read the producer's
outbox. Besides the kill, one is stopped and catches up, and one joins late. The first
--dsn is the producer's, and up to three more are the subscribers'. The others use
SQLite files.`,
	Examples: `
  outbox demo
  outbox demo --publish nats://127.0.0.1:4222
  OUTBOX_DSN=postgres://user@host/test outbox demo --dsn env --orders 1000
  outbox demo --shop --dsn env:POSTGRES_DSN --dsn env:MYSQL_DSN
  outbox demo --subscribers --dsn env:POSTGRES_DSN --dsn env:MYSQL_DSN`,
	FlagGroups: []cli.FlagGroup{{Title: "Demo flags", Names: "publish shop subscribers orders writers seed keep"}},
	Setup: func(fs *flag.FlagSet) cli.Action {
		cfg := demo.Config{Orders: 100, Writers: 4}
		positive := func(p *int, most int) func(string) error {
			return func(s string) error {
				n, err := strconv.Atoi(s)
				if err != nil || n < 1 || n > most {
					return fmt.Errorf("give a number from 1 to %d", most)
				}
				*p = n
				return nil
			}
		}
		var dsns []string
		cli.ListFlag(fs, "dsn", "run on the database with this `DSN`, for example postgres://…; env takes it from OUTBOX_DSN, env:NAME from NAME; may be repeated with --shop or --subscribers; default: an embedded one", func(s string) error {
			dsns = append(dsns, s)
			return nil
		})
		wholeShop := fs.Bool("shop", false, "run several services with one relay, and move one to another database")
		subscribers := fs.Bool("subscribers", false, "run three consumers that read the producer's outbox, without a broker")
		fs.Func("orders", "the `number` of orders; each changes about five times (default 100)", positive(&cfg.Orders, 100_000))
		fs.Func("writers", "the `number` of concurrent writers (default 4)", positive(&cfg.Writers, 64))
		fs.Uint64Var(&cfg.Seed, "seed", 0, "the `number` that seeds all random choices; default: a random one")
		fs.BoolVar(&cfg.Keep, "keep", false, "keep tables and files, and say where they are")
		publish := fs.String("publish", "", "publish to the broker at this `URL`, for example nats://…; env takes it from OUTBOX_PUBLISH; default: a file")
		asJSON := fs.Bool("json", false, "print the report as a JSON object")
		return func(ctx context.Context, p *cli.Process) error {
			if !*wholeShop && !*subscribers {
				dsns = slices.Compact(dsns)
				if len(dsns) > 1 {
					return cli.Usagef("--dsn is given twice: keep one, or add --shop or --subscribers")
				}
			}
			switch {
			case *wholeShop && *subscribers:
				return cli.Usagef("--shop and --subscribers are different demos: give one of them")
			case *wholeShop && *publish != "":
				return cli.Usagef("the shop publishes to files: leave out --publish")
			case *subscribers && *publish != "":
				return cli.Usagef("subscribers need no broker: leave out --publish")
			case *subscribers && len(dsns) > 1+demo.Subscribers:
				return cli.Usagef("--dsn is given %d times: give at most one for the producer and %d for subscribers", len(dsns), demo.Subscribers)
			}
			return showMainJob(ctx, p, cfg, dsns, *publish, *wholeShop, *subscribers, *asJSON)
		}
	},
}

func showMainJob(ctx context.Context, p *cli.Process, cfg demo.Config, dsns []string, publish string, wholeShop, subscribers, asJSON bool) error {
	publish = secret.Trim(publish)
	if publish == "env" {
		publish = p.Getenv("OUTBOX_PUBLISH")
		if publish == "" {
			return cli.Usagef("publish is taken from the environment, but OUTBOX_PUBLISH is not set")
		}
	}
	if publish != "" {
		b, err := demoBroker(p, publish)
		if err != nil {
			return cli.Usage(err)
		}
		defer b.close()
		cfg.Broker = b
		cfg.Environ = demoAccess(p)
	}
	servers, err := demoServers(p, dsns)
	if err != nil {
		return err
	}
	if cfg.Seed == 0 {
		cfg.Seed = uint64(rand.Uint32()) + 1
	}
	cfg.Program, err = os.Executable()
	if err != nil {
		return err
	}
	cfg.Embedded = func(path string) string { return "sqlite:" + path + "?only_this_pool=true" }
	cfg.Open = database.Reopen
	cfg.Progress = io.Discard
	if cli.IsTerminal(p.Stderr) {
		cfg.Progress = p.Stderr
	}
	if wholeShop {
		r, err := demo.RunShop(ctx, cfg, servers)
		return endDemo(ctx, p, r, r.OK, err, cfg.Seed, asJSON, printShopDemo)
	}
	if subscribers {
		r, err := demo.RunSubscribers(ctx, cfg, servers)
		return endDemo(ctx, p, r, r.OK, err, cfg.Seed, asJSON, printSubscribersDemo)
	}
	cfg.DSN = cmp.Or(servers...)
	r, err := demo.Run(ctx, cfg)
	return endDemo(ctx, p, r, r.OK, err, cfg.Seed, asJSON, printDemo)
}

// demoServers returns the DSNs that the values of --dsn stand for.
func demoServers(p *cli.Process, values []string) (dsns []string, _ error) {
	for _, dsn := range values {
		dsn = secret.Trim(dsn)
		if dsn == "" {
			continue
		}
		if scheme, name, _ := strings.Cut(dsn, ":"); scheme == "env" && (name == "" || cli.VariableName.MatchString(name)) {
			name = cmp.Or(name, "OUTBOX_DSN")
			dsn = p.Getenv(name)
			if dsn == "" {
				return nil, cli.Usagef("dsn is taken from the environment, but %s is not set", name)
			}
		}
		if _, err := database.EngineOf(dsn); err != nil {
			return nil, err
		}
		dsns = append(dsns, dsn)
	}
	return dsns, nil
}

// endDemo prints a report and returns the command's error.
func endDemo[R any](ctx context.Context, p *cli.Process, r R, ok bool, err error, seed uint64, asJSON bool, asText func(io.Writer, R) error) error {
	if err != nil {
		if ctx.Err() == nil {
			err = fmt.Errorf("%w (seed %d)", err, seed)
		}
		return err
	}
	if asJSON {
		err = cli.WriteJSON(p.Stdout, r)
	} else {
		err = asText(p.Stdout, r)
	}
	if err == nil && !ok {
		return cli.ErrFinding // already printed
	}
	return err
}

func printDemo(w io.Writer, r demo.Report) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	var errs []error
	line := func(n any, format string, args ...any) {
		_, err := fmt.Fprintf(tw, "%v\t  %s\n", n, fmt.Sprintf(format, args...))
		errs = append(errs, err)
	}
	line(r.Committed, "transactions committed")
	line(r.RolledBack, "rolled back")
	line(r.RelaysKilled, "relay killed by SIGKILL")
	line(r.Published, "messages published")
	line(r.Duplicates, "duplicates, of which %d without a fault to explain them", r.Unexplained)
	line(r.Effects, "effects applied by the consumer")
	line(r.Lost, "lost")
	line(r.Unexpected, "unexpected")
	line(r.OrderViolations, "order violations")
	line(r.EffectsLost+r.EffectsRepeated+r.EffectsUnexpected+r.EffectsOutOfOrder, "effects lost, repeated, unexpected or out of order")
	line(r.Altered, "altered")
	line(r.Left, "left in the outbox")
	errs = append(errs, tw.Flush())
	say := func(format string, args ...any) {
		_, err := fmt.Fprintf(w, format+"\n", args...)
		errs = append(errs, err)
	}
	for _, b := range r.Broken {
		say("BROKEN: %s", b)
	}
	if r.Folder != "" {
		say("kept: folder %s, tables %s…", r.Folder, r.Prefix)
	}
	if r.Topic != "" {
		say("kept: %s of the broker", r.Topic)
	}
	say("%s: %d orders, %d writers, %s, %.1fs, seed %d", promises(r.OK), r.Orders, r.Writers, r.Engine, r.Seconds, r.Seed)
	return errors.Join(errs...)
}

func promises(held bool) string {
	if held {
		return "every promise held"
	}
	return "A PROMISE DID NOT HOLD"
}

func printShopDemo(w io.Writer, r demo.ShopReport) error {
	rows := [][]string{{"OUTBOX", "ENGINE", "COMMITTED", "ROLLED BACK", "PUBLISHED", "DUPLICATES", "APPLIED", "LOST", "OUT OF ORDER"}}
	var b strings.Builder
	fmt.Fprintf(&b, "\n%d relay killed by SIGKILL\n", r.RelaysKilled)
	fmt.Fprintf(&b, "%s moved from %s to %s with %s waiting\n", r.Move.Outbox, r.Move.From, r.Move.To, cli.Messages(int(r.Move.Waiting)))
	if r.Move.From == r.Move.To {
		b.WriteString("give a server with --dsn to move it to another engine\n")
	}
	for _, o := range r.Outboxes {
		row := []string{o.Name, o.Engine}
		for _, n := range []int{o.Committed, o.RolledBack, o.Published, o.Duplicates, o.Effects, o.Lost, o.OrderViolations} {
			row = append(row, fmt.Sprint(n))
		}
		rows = append(rows, row)
		for _, broken := range o.Broken {
			fmt.Fprintf(&b, "BROKEN in %s: %s\n", o.Name, broken)
		}
	}
	if r.Folder != "" {
		fmt.Fprintf(&b, "kept: folder %s; its shop.yaml names the tables\n", r.Folder)
	}
	if err := cli.Table(w, rows); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "%s%s: %s, %.1fs, seed %d\n", &b, promises(r.OK), cli.Outboxes(len(r.Outboxes)), r.Seconds, r.Seed)
	return err
}

func printSubscribersDemo(w io.Writer, r demo.SubscribersReport) error {
	rows := [][]string{{"SUBSCRIBER", "ENGINE", "CAUGHT UP", "APPLIED", "LOST", "REPEATED", "UNEXPECTED", "OUT OF ORDER"}}
	for _, s := range r.Subscribers {
		row := []string{s.Name, s.Engine}
		for _, n := range []int{s.CaughtUp, s.Effects, s.Lost, s.Repeated, s.Unexpected, s.OutOfOrder} {
			row = append(row, fmt.Sprint(n))
		}
		rows = append(rows, row)
	}
	if err := cli.Table(w, rows); err != nil {
		return err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "\n%d transactions committed on %s, and %d rolled back\n", r.Committed, r.Engine, r.RolledBack)
	fmt.Fprintf(&b, "%d relay killed by SIGKILL\n", r.RelaysKilled)
	for _, broken := range r.Broken {
		fmt.Fprintf(&b, "BROKEN: %s\n", broken)
	}
	if r.Folder != "" {
		fmt.Fprintf(&b, "kept: folder %s, tables %s…\n", r.Folder, r.Prefix)
	}
	_, err := fmt.Fprintf(w, "%s%s: %d subscribers, no broker, %.1fs, seed %d\n", &b, promises(r.OK), len(r.Subscribers), r.Seconds, r.Seed)
	return err
}
