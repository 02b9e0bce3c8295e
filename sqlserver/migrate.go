package sqlserver

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Migrate runs each missing step in its own transaction, under an application lock, and
// then repairs lanes, counters and the id. DDL is transactional: an interrupted step leaves
// nothing. Migrate creates a named schema that is missing.
func (s *store) Migrate(ctx context.Context, db dialect.DB) ([]int, error) {
	var applied []int
	for {
		var step int
		var found dialect.Inspection
		var lagging []counter
		err := write(ctx, db, func(tx *sql.Tx) error {
			if err := s.lock(ctx, tx); err != nil {
				return err
			}
			own, err := s.placed(ctx, tx)
			if err != nil {
				return err
			}
			s = own
			if err := s.prepare(ctx, tx, &found); err != nil {
				return err
			}
			if found.Version < sqlstore.Newest {
				step = found.Version + 1
				return s.apply(ctx, tx, step)
			}
			if err := s.restoreLanes(ctx, tx); err != nil {
				return err
			}
			lagging, err = s.lagging(ctx, tx)
			return err
		})
		for i := 0; err == nil && i < len(lagging); i++ {
			if err = s.raise(ctx, db, lagging[i]); lagging[i].harmless() && isDenied(err) {
				err = nil // the counter does no harm, so the table's owner can repair it later
			}
		}
		if err == nil && step == 0 && found.Identity == "" {
			if err = write(ctx, db, func(tx *sql.Tx) error { return sqlstore.Exec(ctx, tx, s.sql.restoreID) }); isDenied(err) {
				err = nil // the table's owner can restore the id later
			}
		}
		switch {
		case err != nil:
			return applied, s.explain(ctx, db, err)
		case step == 0:
			return applied, nil
		}
		applied = append(applied, step)
	}
}

// lock takes the migration lock.
func (s *store) lock(ctx context.Context, tx *sql.Tx) error {
	locked, err := value[int](ctx, tx, s.sql.migrateLock)
	if err != nil {
		return err
	}
	if locked.V < 0 {
		return fmt.Errorf("another process is migrating (sp_getapplock returned %d): wait for it and try again", locked.V)
	}
	return nil
}

// prepare reads the meta row, if the tables exist. It refuses a schema that this store cannot
// work with.
func (s *store) prepare(ctx context.Context, tx *sql.Tx, meta *dialect.Inspection) error {
	all, err := s.objects(ctx, tx)
	if err != nil {
		return err
	}
	if names := s.foreign(all); len(names) > 0 {
		return errors.New(sqlstore.NotOurs(names...))
	}
	missing, err := s.missing(ctx, tx, 1)
	switch {
	case err != nil:
		return err
	case len(missing) == len(tableNames[0]):
		return nil
	case len(missing) > 0:
		return sqlstore.Incomplete(missing)
	}
	found, err := s.readMeta(ctx, tx, meta)
	if err == nil && !found {
		if err = s.restoreMeta(ctx, tx); err == nil {
			_, err = s.readMeta(ctx, tx, meta)
		}
	}
	switch {
	case err != nil:
		return err
	case meta.Serves > sqlstore.Newest:
		return sqlstore.TooNew(meta.Version)
	case meta.Lanes != s.tables.Lanes:
		return &dialect.LanesError{Schema: meta.Lanes, Set: s.tables.Lanes}
	}
	missing, err = s.missing(ctx, tx, meta.Version)
	if err == nil && len(missing) > 0 {
		err = fmt.Errorf("schema of version %d is incomplete: %s missing: restore what is missing", meta.Version, strings.Join(missing, ", "))
	}
	return err
}

// apply runs one step.
func (s *store) apply(ctx context.Context, tx *sql.Tx, step int) error {
	if step == 1 && s.tables.Schema != "" {
		id, err := value[int](ctx, tx, s.sql.schemaExists, s.tables.Schema)
		if err == nil && !id.Valid {
			err = sqlstore.Exec(ctx, tx, s.sql.createSchema)
		}
		if err != nil {
			return err
		}
	}
	for _, statement := range s.statementsOf(step) {
		if err := sqlstore.Exec(ctx, tx, statement); err != nil {
			return fmt.Errorf("schema version %d: %w", step, err)
		}
	}
	return nil
}

// modulus finds the number of lanes in the definition of the check lane_fits.
var modulus = regexp.MustCompile(`%[ (]*(\d+)`)

// restoreMeta inserts the meta row if the message tables are empty. It infers the version
// from the tables that exist, and the number of lanes from the ready table's check.
func (s *store) restoreMeta(ctx context.Context, tx *sql.Tx) error {
	used, err := value[bool](ctx, tx, s.sql.anyMessage)
	if err != nil {
		return err
	}
	if used.V {
		return fmt.Errorf("%s is empty, but the message tables are not: insert its row with the schema's version and number of lanes", s.name("{meta}"))
	}
	check, err := value[string](ctx, tx, s.sql.laneCheck, s.name("{ready}"), s.bare("{name:lane_fits}"))
	if err != nil {
		return err
	}
	lanes := s.tables.Lanes
	if m := modulus.FindStringSubmatch(check.V); m != nil {
		if lanes, err = strconv.Atoi(m[1]); err != nil {
			return err
		}
	}
	version := len(tableNames)
	for ; version > 1; version-- {
		missing, err := s.missing(ctx, tx, version)
		if err != nil {
			return err
		}
		if len(missing) == 0 {
			break
		}
	}
	return sqlstore.Exec(ctx, tx, s.sql.restoreMeta, number(version), number(lanes))
}

// restoreLanes inserts the lane rows that are missing. It counts first, because most
// users may not insert lanes.
func (s *store) restoreLanes(ctx context.Context, tx *sql.Tx) error {
	var there, beyond int
	if _, err := query1(ctx, tx, []any{&there, &beyond}, s.sql.lanes, number(s.tables.Lanes)); err != nil || there == s.tables.Lanes {
		return err
	}
	all := make([]entry, s.tables.Lanes)
	for i := range all {
		all[i].N = i
	}
	return sqlstore.Exec(ctx, tx, s.sql.restoreLanes, asJSON(all))
}

// explain adds the remedy to an error of Migrate.
func (s *store) explain(ctx context.Context, db dialect.DB, err error) error {
	if New().Classify(err) == dialect.ReadOnly {
		return fmt.Errorf("the database is read-only or a secondary replica: migrate on the primary, without ApplicationIntent=ReadOnly: %w", err)
	}
	if !isDenied(err) {
		return err
	}
	var user, schema string
	if read(ctx, db, func(tx *sql.Tx) (err error) {
		user, schema, err = s.who(ctx, tx)
		return err
	}) != nil {
		return err
	}
	return fmt.Errorf("user %s may not migrate schema %s: migrate as a member of db_owner, or have one run what `outbox schema` prints: %w",
		quote(user), quote(schema), err)
}
