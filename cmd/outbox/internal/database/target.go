package database

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"strconv"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	shellword "github.com/outbox-suite/outbox/internal/operators/shell"
)

// Target holds the flags that identify an outbox.
type Target struct {
	DSN, Schema, Prefix string
	Lanes               int
	Limits              outbox.Limits
	Revisions           bool
	Log                 *slog.Logger // gets the warnings of Check; nil drops them
	InShop              bool         // a shop file chose the prefix, and not a flag
	AnyVersion          bool         // Open accepts an older schema, which a producer can use
	MayLackTables       bool         // Open accepts a database without the outbox, which may still have its inbox
	dsnByFlag           bool
	whole               bool // see At
	overridesPrefix     bool // OUTBOX_PREFIX is set, so a command must name even the default
}

// At returns the target of a DSN whose options name the tables. The environment adds nothing to it.
func At(dsn string, tables Target) Target {
	return Target{DSN: dsn, Schema: tables.Schema, Prefix: cmp.Or(tables.Prefix, outbox.DefaultPrefix), dsnByFlag: true, whole: true}
}

// Flags defines --dsn, --schema, --prefix and --lanes.
func (t *Target) Flags(fs *flag.FlagSet) {
	fs.Func("dsn", "the database's `DSN`, for example sqlite:orders.db; prefer OUTBOX_DSN, which the process list does not show", func(s string) error {
		t.DSN, t.dsnByFlag = TrimDSN(s), true
		if t.DSN == "" {
			return errors.New("it is empty: give a database, or leave the flag out and set OUTBOX_DSN")
		}
		return nil
	})
	fs.StringVar(&t.Schema, "schema", "", "the `name` of the schema that holds the tables; default: the session's")
	fs.StringVar(&t.Prefix, "prefix", "", "the `name` that the tables begin with; default: outbox")
	fs.Func("lanes", "the `number` of lanes, the partitions that relays serve in parallel; default: read from the database; a new schema has 8, on SQLite 4", func(s string) error {
		var err error
		t.Lanes, err = ParseLanes(s)
		return err
	})
}

// ParseLanes parses a number of lanes.
func ParseLanes(s string) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 || n > dialect.MaxLanes {
		return 0, fmt.Errorf("give a number from 1 to %d", dialect.MaxLanes)
	}
	return n, nil
}

// FromEnv fills in unset flags from the environment.
func (t *Target) FromEnv(getenv func(string) string) error {
	t.overridesPrefix = getenv("OUTBOX_PREFIX") != ""
	if t.whole {
		return nil
	}
	t.DSN = TrimDSN(cmp.Or(t.DSN, getenv("OUTBOX_DSN")))
	t.Schema, t.Prefix = cmp.Or(t.Schema, getenv("OUTBOX_SCHEMA")), cmp.Or(t.Prefix, getenv("OUTBOX_PREFIX"))
	if s := getenv("OUTBOX_LANES"); t.Lanes == 0 && s != "" {
		n, err := ParseLanes(s)
		if err != nil {
			return cli.Usagef("OUTBOX_LANES: %w", err)
		}
		t.Lanes = n
	}
	return nil
}

// Place returns how a suggested command reaches the outbox from any folder. It relies on OUTBOX_DSN only if the DSN
// came from there, and has no relative path.
func (t *Target) Place(e Engine) shellword.Place {
	tables := dialect.Tables{Schema: t.Schema, Prefix: t.Prefix}
	flags := shellword.Selector(tables)
	if t.overridesPrefix && t.Prefix == outbox.DefaultPrefix {
		flags += " --prefix " + t.Prefix
	}
	if t.dsnByFlag && !t.InShop || e.DependsOnFolder(t.DSN) {
		if dsn, ok := e.Shown(t.DSN); ok {
			flags = " --dsn " + shellword.Quote(dsn) + flags
		} else {
			flags = shellword.AnyDSN + flags
		}
	}
	return shellword.Place{Engine: e.Name, Tables: tables, Flags: flags}
}

// Prepare checks the settings and opens the pool, but does not connect. The outbox may have the
// wrong number of lanes until [Opened.Connect] succeeds.
func (t *Target) Prepare(p *cli.Process) (*Opened, error) {
	e, err := t.Engine(p)
	if err != nil {
		return nil, err
	}
	if _, err := e.Path(t.DSN); err != nil {
		return nil, err
	}
	db, err := e.Open(t.DSN)
	if err != nil {
		return nil, cli.Usage(err)
	}
	o, err := t.outbox(db, e)
	if err != nil {
		_ = db.Close()
		return nil, err
	}
	return &Opened{Outbox: o, Engine: e, flags: t.Place(e).Flags}, nil
}

// Inspect opens the outbox with its stored number of lanes, even if the database is not ready.
func (t *Target) Inspect(ctx context.Context, p *cli.Process) (*Opened, error) {
	prepared, err := t.Prepare(p)
	if err != nil {
		return nil, err
	}
	o, err := t.Bind(ctx, prepared.DB(), prepared.Engine)
	if err != nil {
		prepared.Close()
	}
	return o, err
}

func (t *Target) outbox(db *sql.DB, e Engine) (*outbox.Outbox, error) {
	cfg := outbox.Config{Schema: t.Schema, Prefix: t.Prefix, Lanes: t.Lanes, Limits: t.Limits, Revisions: t.Revisions}
	cfg.Logger = cmp.Or(t.Log, slog.New(slog.DiscardHandler))
	return outbox.New(db, e.Dialect(), cfg)
}

// Bind creates the outbox and inspects the database.
func (t *Target) Bind(ctx context.Context, db *sql.DB, e Engine) (*Opened, error) {
	o, err := t.outbox(db, e)
	if err != nil {
		return nil, err
	}
	found, err := o.Inspect(ctx)
	if err != nil {
		return nil, err
	}
	if t.Lanes == 0 && found.Lanes > 0 && found.Lanes != o.Tables().Lanes {
		// Inspect again with the stored number of lanes. An engine may have skipped checks because
		// the number was wrong.
		right := *t
		right.Lanes = found.Lanes
		return right.Bind(ctx, db, e)
	}
	return &Opened{Outbox: o, Engine: e, Found: found, flags: t.Place(e).Flags, inShop: t.InShop, whole: t.whole, logs: t.Log != nil}, nil
}

// Open opens an outbox whose database is ready.
func (t *Target) Open(ctx context.Context, p *cli.Process) (*Opened, error) {
	o, err := t.Examine(t.checking(ctx), p)
	if err != nil {
		return nil, err
	}
	if t.AnyVersion && o.onlyOutdated() || t.MayLackTables && o.Found.Version == 0 {
		return o, nil
	}
	return o.checked(ctx)
}

// checking returns the context for an inspection whose warnings only go to the log.
func (t *Target) checking(ctx context.Context) context.Context {
	if t.Log == nil {
		return diagnose.WithoutAdvice(ctx)
	}
	return ctx
}

// Examine opens an existing outbox even if it has problems, for commands that report those problems.
func (t *Target) Examine(ctx context.Context, p *cli.Process) (*Opened, error) {
	e, err := t.Engine(p)
	err = cmp.Or(err, t.Place(e).AddressError(e.exists(t.DSN)))
	if err != nil {
		return nil, err
	}
	o, err := t.Inspect(ctx, p)
	if err != nil || o.Found.Version > 0 || t.MayLackTables {
		return o, err
	}
	return o.checked(ctx) // the error names what is missing
}

// Engine fills in unset flags from the environment, and returns the engine of the DSN.
func (t *Target) Engine(p *cli.Process) (Engine, error) {
	if err := t.FromEnv(p.Getenv); err != nil {
		return Engine{}, err
	}
	return EngineOf(t.DSN)
}

// SetDSN refuses an empty value, because the command would then silently use the environment's DSN.
func SetDSN(dsn *string) func(string) error {
	return func(s string) error {
		*dsn = TrimDSN(s)
		if *dsn == "" {
			return errors.New("it is empty: give a database")
		}
		return nil
	}
}
