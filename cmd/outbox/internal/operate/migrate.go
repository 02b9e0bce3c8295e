package operate

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/scope"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
)

// Migrate is the command outbox migrate.
var Migrate = cli.Command{
	Name: "migrate", Summary: "create or upgrade the tables",
	Keywords: "init setup install upgrade migration",
	Help: `
Creates the tables or upgrades them to this version's schema, and checks the result.
It is safe to run at every start and from several processes at once.

Messages are divided into lanes by their key. The number of lanes is fixed when the
tables are created, and limits how much relays do in parallel.

Migrate also creates the routines that producers in other languages call, if they are
missing or out of date. If the user may not create them, it only warns.

It makes and reports two repairs: it raises counters that lag after a copy of
the database, and restores lost rows of the lane and meta tables.

--partition-done day partitions the done table by UTC day and keeps its rows. Relays
then drop whole days after the retention, which frees their space. See
docs/operate/retention.md for the requirements.

--new-identity gives the outbox a new id. Run it on a copy or a restored backup that
is used beside its original, or the two may count as one outbox. Subscribers begin
anew there, with a position of their own.` + scope.ChangeHelp,
	Examples: `
  outbox migrate --dsn sqlite:orders.db
  OUTBOX_DSN=postgres://app@db/shop outbox migrate --lanes 32
  outbox migrate --config shop.yaml --all-outboxes`,
	FlagGroups: []cli.FlagGroup{{Title: "Schema flags", Names: "partition-done new-identity"}},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var s scope.Scope
		s.ChangeFlags(fs)
		partition := partitionFlag(fs)
		renew := fs.Bool("new-identity", false, "give the outbox a new id, to tell a copy from its original")
		asJSON := fs.Bool("json", false, "print a JSON object: schema, prefix, applied, version, lanes, repaired, warnings, routines if it created or replaced any, and with --partition-done partitioned")
		return func(ctx context.Context, p *cli.Process) error {
			j := scope.Job{Needs: scope.NeedsNothing, Changes: true, Long: true, AsJSON: *asJSON}
			j.Do = func(ctx context.Context, p *cli.Process, o *database.Opened) (scope.Reply, error) {
				r, err := migrate(ctx, o, *partition, *renew)
				if err != nil {
					return r, err
				}
				if others := o.Others(ctx, "--prefix ", ""); others != "" {
					p.Tell("note: the outbox %q is new and empty; if you meant another, %s\n", o.Tables().Prefix, others)
				}
				return r, nil
			}
			if *partition {
				j.Admit = canPartition
			}
			return s.Run(ctx, p, j)
		}
	},
}

// partitionFlag defines --partition-done.
func partitionFlag(fs *flag.FlagSet) *bool {
	partition := new(bool)
	fs.Func("partition-done", "partition the table of done messages by `day`, if the engine supports it", func(s string) error {
		*partition = s == "day"
		if !*partition {
			return errors.New("use day")
		}
		return nil
	})
	return partition
}

// errNoPartitions refuses --partition-done.
func errNoPartitions(e string) error {
	return cli.Usagef("partition-done: done is one table on %s: leave it out, old messages are deleted in small steps", e)
}

// canPartition fails if e cannot partition the done table.
func canPartition(e database.Engine, t database.Target) error {
	store, err := bound(e, dialect.Tables{Schema: t.Schema, Prefix: t.Prefix, Lanes: t.Lanes})
	if err != nil {
		return err
	}
	if store.Partitioner == nil {
		return errNoPartitions(e.Name)
	}
	return nil
}

func migrate(ctx context.Context, o *database.Opened, partition, renew bool) (scope.Reply, error) {
	// Outbox.Migrate would not say which routines it has installed.
	applied, err := o.Store().Migrate(ctx, o.DB())
	if err != nil {
		return scope.Reply{}, o.Failed("migrate", err)
	}
	installed, refusal := sqlroutine.Install(ctx, engine.Of(o), o.DB())
	routines := installed.All()
	if renew {
		if err := o.NewIdentity(ctx); err != nil {
			return scope.Reply{}, err
		}
	}
	partitioned := false
	if partition {
		partitioned, err = o.PartitionDone(ctx)
		if err != nil {
			return scope.Reply{}, err
		}
	}
	now, err := o.Inspect(ctx)
	if err == nil {
		err = o.CheckFound(ctx, now)
	}
	if err != nil {
		return scope.Reply{}, err
	}
	unchecked, err := donelog.Migrate(ctx, engine.Of(o), o.DB())
	if err != nil {
		return scope.Reply{}, o.Failed("migrate", err)
	}
	version, lanes := now.Version, now.Lanes
	gone := diagnose.Repaired(o.Found, now)
	repaired, warnings := withoutRemedies(gone), append([]string{}, o.Warnings(now)...)
	if unchecked != "" {
		warnings = append(warnings, o.Address(unchecked))
	}
	if refusal != "" {
		warnings = append(warnings, refusal)
	}
	result := map[string]any{
		"schema": now.Schema, "prefix": o.Tables().Prefix, "applied": append([]int{}, applied...), "version": version, "lanes": lanes,
		"repaired": repaired, "warnings": warnings,
	}
	if len(routines) > 0 {
		result["routines"] = routines
	}
	if partition {
		result["partitioned"] = partitioned
	}
	what := "up to date already"
	switch {
	case len(applied) > 0:
		what = "applied " + strings.Trim(fmt.Sprint(applied), "[]")
	case len(repaired) > 0:
		what = "repaired"
	case len(routines) > 0:
		what = "the tables were up to date"
	}
	switch {
	case partitioned:
		what += "; done is in partitions now, one a day"
	case partition:
		what += "; done was in partitions"
	}
	if renew {
		what += "; the outbox has a new identity"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "schema version %d, %d lanes: %s\n", version, lanes, what)
	fmt.Fprintf(&b, "the tables are in %s, with prefix %s\n", cli.Printable(schemaName(now.Schema)), cli.Printable(o.Tables().Prefix))
	list := func(names []string) string {
		return cli.Printable(strings.Join(slices.Sorted(slices.Values(names)), ", "))
	}
	if len(installed.Replaced) > 0 {
		fmt.Fprintf(&b, "replaced the routines %s, and kept their grants\n", list(installed.Replaced))
	}
	if len(installed.Created) > 0 {
		fmt.Fprintf(&b, "created the routines %s\n", list(installed.Created))
		if len(applied) < len(o.Schema()) {
			b.WriteString(o.Address("if you use the roles, apply the output of `outbox schema --grants` again\n"))
		}
	}
	for _, problem := range repaired {
		fmt.Fprintf(&b, "repaired: %s\n", cli.Printable(problem))
	}
	for _, warning := range warnings {
		fmt.Fprintf(&b, "warning: %s\n", cli.Escaped(o.Address(warning)))
	}
	return scope.Reply{JSON: result, Text: b.String(), Weight: len(applied) + len(routines) + len(repaired) + len(warnings)}, nil
}

// withoutRemedies cuts the remedy, which follows the last colon, off each problem.
func withoutRemedies(problems []string) []string {
	causes := []string{}
	for _, problem := range problems {
		if i := strings.LastIndex(problem, ": "); i >= 0 {
			problem = problem[:i]
		}
		causes = append(causes, problem)
	}
	return causes
}
