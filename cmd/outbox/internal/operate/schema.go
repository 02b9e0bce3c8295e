package operate

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
)

// Schema is the command outbox schema.
var Schema = cli.Command{
	Name: "schema", Summary: "print the SQL (DDL) for the tables, routines or grants",
	Keywords: "ddl sql grants",
	Help: `
Prints the SQL that migrate runs, one step per schema version, for a DBA to read or
run. It does not connect. The engine comes from --engine or the DSN's scheme, and
the number of lanes from --lanes or the default for a new schema. To upgrade, pass the current
version, which outbox status shows, as --from.

With --routines it instead prints the optional step that migrate runs last: the
routines that producers in other languages call. Run it after the tables, with the
same --schema, --prefix and --lanes.

Both scripts are written for the engine's own client, or for the migration tool that
--tool names. Tools that compare schemas, such as atlas migrate diff and drizzle-kit
push, drop tables that your models lack. With those, give the outbox a schema of its
own instead: run outbox migrate --schema NAME.

With --grants it instead prints the least privileges for four roles: producer, relay,
operator and consumer. --role gives them all to one existing user; on MySQL, write
USER@HOST. Add --plain unless you call the routines or use Citus. --reader-role adds a
role with which a consumer reads this outbox to catch up or to verify. --subscriber-role
adds one for subscribers. Both can read every topic.

Write a role's name without SQL quotes. On PostgreSQL, case matters. On MySQL, the
host follows the last @, and is % by default. On SQL Server, name the database user,
not the server login. On Oracle, a name that needs no quotes becomes upper case.

--partition-done day adds a final step that partitions the table of done messages.`,
	Examples: `
  outbox schema --engine postgres --lanes 32 > outbox.sql
  outbox schema --engine postgres --lanes 32 --from 2 > upgrade.sql
  outbox schema --engine mysql --tool goose > 001_outbox.sql
  outbox schema --engine mysql --routines --tool goose > 002_routines.sql
  outbox schema --engine mysql --grants
  outbox schema --engine postgres --grants --plain --role orders-api`,
	FlagGroups: []cli.FlagGroup{
		{Title: "Script flags", Names: "engine tool from routines grants partition-done"},
		{Title: "Grant flags", Names: "plain role producer-role relay-role operator-role consumer-role reader-role subscriber-role"},
	},
	Setup: func(fs *flag.FlagSet) cli.Action {
		var t database.Target
		t.Flags(fs)
		name := fs.String("engine", "", "the `engine`: "+strings.Join(database.EngineNames(), ", ")+"; default: that of the DSN")
		grants := fs.Bool("grants", false, "print the GRANT statements instead")
		var grantOptions grantFlags
		grantOptions.define(fs)
		routines := fs.Bool("routines", false, "print the routines for other languages instead")
		tool := fs.String("tool", "", "the migration `tool` to write for: "+strings.Join(sqlroutine.Tools, ", "))
		from := fs.Int("from", 0, "only the steps after this `version` of the schema")
		partition := partitionFlag(fs)
		asJSON := fs.Bool("json", false, "print a JSON array of steps: version, name, sql")
		return func(_ context.Context, p *cli.Process) error {
			switch {
			case grantOptions.given() && !*grants:
				return cli.Usagef("--plain and role names need --grants")
			case *routines && (*grants || *from != 0 || *partition):
				return cli.Usagef("routines are a step of their own: leave out --grants, --from and --partition-done")
			case *tool != "" && !slices.Contains(sqlroutine.Tools, *tool):
				return cli.Usagef("tool is %q: use %s, or leave it out for the engine's own client and for tools that read its scripts", *tool, strings.Join(sqlroutine.Tools, ", "))
			case *tool != "" && (*grants || *asJSON && !*routines):
				return cli.Usagef("tool writes a migration of the tables or routines: leave out --grants and --json")
			}
			e, store, err := chosenStore(p, t, *name)
			switch {
			case err != nil:
				return err
			case *grants:
				return printGrants(p, e, store, grantOptions, *asJSON)
			case *routines:
				return printRoutines(p, e, store, *tool, *asJSON)
			}
			if *tool == "atlas" {
				p.Tell("warning: %s\n", atlasWarning)
			}
			return printSteps(p, e, store, *tool, *from, *partition, *asJSON)
		}
	},
}

const atlasWarning = "`atlas migrate diff` will plan to drop these tables, because your models lack them. " +
	"If you use it, keep them out of your migrations: see docs/produce/migrations.md#tools-that-compare-schemas"

// chosenStore returns the engine and the store that the flags and the environment describe.
func chosenStore(p *cli.Process, t database.Target, name string) (e database.Engine, store *engine.Engine, err error) {
	if err := t.FromEnv(p.Getenv); err != nil {
		return e, nil, err
	}
	switch {
	case name != "":
		e, err = database.EngineNamed(name)
	case t.DSN != "":
		e, err = database.EngineOf(t.DSN)
	default:
		err = cli.Usagef("no engine: give --engine %s, or a DSN", strings.Join(database.EngineNames(), ", "))
	}
	if err == nil {
		store, err = bound(e, dialect.Tables{Schema: t.Schema, Prefix: t.Prefix, Lanes: t.Lanes})
	}
	return e, store, err
}

func printSteps(p *cli.Process, e database.Engine, store *engine.Engine, tool string, from int, partition, asJSON bool) error {
	steps := store.Steps()
	newest := steps[len(steps)-1].Version
	if from < 0 || from > newest {
		return cli.Usagef("from is %d: give a version from 0 to %d", from, newest)
	}
	steps = slices.DeleteFunc(steps, func(s dialect.Step) bool { return s.Version <= from })
	if partition {
		if store.Partitioner == nil {
			return errNoPartitions(e.Name)
		}
		steps = append(steps, dialect.Step{Version: newest, Name: "done in partitions", SQL: store.Partitioner.PartitionSQL()})
	}
	if asJSON {
		type step struct {
			Version int    `json:"version"`
			Name    string `json:"name"`
			SQL     string `json:"sql"`
		}
		all := make([]step, len(steps))
		for i, s := range steps {
			all[i] = step{s.Version, s.Name, s.SQL}
		}
		return cli.WriteJSON(p.Stdout, all)
	}
	_, err := fmt.Fprint(p.Stdout, stepsScript(steps, tool))
	return err
}

// stepsScript joins steps into a script for a tool, or else for the engine's client.
func stepsScript(steps []dialect.Step, tool string) string {
	var script strings.Builder
	script.WriteString(sqlroutine.Header(tool))
	for i, s := range steps {
		title := fmt.Sprintf("version %d", s.Version)
		if i > 0 && s.Version == steps[i-1].Version {
			title = "behind " + title
		}
		if tool == "liquibase" {
			fmt.Fprintf(&script, "-- changeset outbox:%s\n", strings.ReplaceAll(title, " ", "-"))
		}
		fmt.Fprintf(&script, "-- %s: %s\n\n%s\n", title, s.Name, s.SQL)
	}
	if tool == "alembic" {
		return sqlroutine.AlembicSteps(script.String())
	}
	return script.String()
}

func printRoutines(p *cli.Process, e database.Engine, store *engine.Engine, tool string, asJSON bool) error {
	routines, ok := sqlroutine.Of(store)
	if !ok {
		return cli.Usagef("%s has no routines: use the snippet in docs/produce/other-languages.md", e.Name)
	}
	return printScript(p, sqlroutine.Script(routines, tool), asJSON)
}

func printScript(p *cli.Process, script string, asJSON bool) error {
	if asJSON {
		return cli.WriteJSON(p.Stdout, map[string]string{"sql": script})
	}
	_, err := fmt.Fprint(p.Stdout, script)
	return err
}

// bound returns a store for the tables without connecting to a database.
func bound(e database.Engine, tables dialect.Tables) (*engine.Engine, error) {
	tables.Prefix = cmp.Or(tables.Prefix, outbox.DefaultPrefix)
	tables.Lanes = cmp.Or(tables.Lanes, e.Dialect().Capabilities().Lanes, dialect.DefaultLanes)
	store, err := e.Dialect().Bind(tables)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", outbox.ErrInvalid, err)
	}
	return engine.New(e.Dialect(), store), nil
}
