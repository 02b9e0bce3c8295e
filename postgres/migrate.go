package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Migrate restores emptied tables, runs each missing step in its own transaction, and
// raises counters that are behind. It writes nothing to a sound, current schema.
func (s *store) Migrate(ctx context.Context, db dialect.DB) (applied []int, err error) {
	defer func() { err = s.migrateError(ctx, db, err) }()
	if _, err := migrating(ctx, db, func(tx *sql.Tx) (bool, error) { return true, s.restore(ctx, tx) }); err != nil {
		return nil, err
	}
	for _, step := range s.Steps() {
		ran, err := migrating(ctx, db, func(tx *sql.Tx) (bool, error) { return s.apply(ctx, tx, step) })
		if err != nil {
			return applied, err
		}
		if ran {
			applied = append(applied, step.Version)
		}
	}
	return applied, s.raiseCounters(ctx, db)
}

// migrating is like inTx, but holds the lock that lets only one process migrate at a time. It sets a timeout for table
// locks, because other sessions queue behind a waiting migration.
func migrating(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) (bool, error)) (bool, error) {
	return inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		if err := run(ctx, tx, migrateLimitsSQL); err != nil {
			return false, err
		}
		if err := run(ctx, tx, migrateLockSQL+"; SET LOCAL lock_timeout = '10s'"); err != nil {
			return false, err
		}
		return do(tx)
	})
}

// apply runs a step unless the schema has it, and reports whether it did.
func (s *store) apply(ctx context.Context, tx *sql.Tx, step dialect.Step) (bool, error) {
	found, err := s.usable(ctx, tx, step.Version)
	if err != nil || found.version >= step.Version {
		return false, err
	}
	if err := s.confine(ctx, tx); err != nil {
		return false, err
	}
	if step.Version == 1 && s.tables.Schema != "" {
		var exists bool
		if _, err := query1(ctx, tx, sqlstore.One(&exists), schemaExistsSQL, s.tables.Schema); err != nil {
			return false, err
		}
		if !exists {
			if err := run(ctx, tx, s.sql.createSchema); err != nil {
				return false, err
			}
		}
	}
	// Without arguments, drivers send all statements of a text at once.
	if err := run(ctx, tx, step.SQL); err != nil {
		return false, fmt.Errorf("schema version %d: %w", step.Version, err)
	}
	return true, nil
}

// usable reads the schema and refuses it if this store cannot use it or upgrade it to the
// version.
func (s *store) usable(ctx context.Context, on querier, version int) (schema, error) {
	found, err := s.schema(ctx, on)
	switch obstacle := found.obstacle(version); {
	case err != nil:
	case found.serves > sqlstore.Newest:
		err = sqlstore.TooNew(found.version)
	case obstacle != "":
		err = errors.New(obstacle)
	case len(found.missing) > 0:
		err = sqlstore.Incomplete(found.missing)
	case found.version > 0 && found.lanes != s.tables.Lanes:
		err = &dialect.LanesError{Schema: found.lanes, Set: s.tables.Lanes}
	}
	return found, err
}

// restore gives meta a new id if it has none. If no message is waiting, it also inserts the missing rows of the lane
// and meta tables.
func (s *store) restore(ctx context.Context, tx *sql.Tx) error {
	found, err := s.usable(ctx, tx, sqlstore.Required)
	if err != nil || found.version == 0 {
		return err
	}
	if found.lacksID() {
		var id [16]byte
		_, _ = rand.Read(id[:]) // never fails
		if err := run(ctx, tx, s.sql.setID, uuidText(id)); err != nil {
			return err
		}
	}
	var without, beyond int
	if _, err := query1(ctx, tx, []any{&without, &beyond}, s.sql.missingLanes, found.lanes); err != nil || without == 0 && !found.emptied {
		return err
	}
	var waiting bool
	if _, err := query1(ctx, tx, sqlstore.One(&waiting), s.sql.waiting); err != nil {
		return err
	}
	switch {
	case waiting && found.emptied:
		return fmt.Errorf("table %s is empty while messages wait: restore it from a backup, or run %s", s.name("{meta}"), s.insertMeta(found))
	case waiting:
		return nil // Inspect reports the lanes
	case found.emptied:
		if err := run(ctx, tx, s.insertMeta(found)); err != nil {
			return err
		}
	}
	return run(ctx, tx, s.sql.restoreLanes, found.lanes)
}

// insertMeta returns the statement that restores the row of the meta table.
func (s *store) insertMeta(found schema) string {
	if found.version == found.serves {
		return s.name(fmt.Sprintf("INSERT INTO {meta} (version, lanes) VALUES (%d, %d)", found.version, found.lanes))
	}
	return s.name(fmt.Sprintf("INSERT INTO {meta} (version, lanes, step) VALUES (%d, %d, %d)", found.serves, found.lanes, found.version))
}

// migrateError adds the role and the remedy to an error of Migrate.
func (s *store) migrateError(ctx context.Context, db dialect.DB, err error) error {
	code := serverError(err).Code
	if code == "" {
		return err
	}
	on, failed := s.session(ctx, db)
	if failed != nil {
		return err
	}
	role := quote(on.role)
	switch {
	case code == "25006" && on.standby: // read_only_sql_transaction
		return fmt.Errorf("%w: role %s is connected to a standby: migrate on the primary, for example with target_session_attrs=read-write", err, role)
	case code == "25006":
		return fmt.Errorf("%w: sessions of role %s are read-only: set default_transaction_read_only to off, or migrate as another role", err, role)
	case code == "42501": // insufficient_privilege
		p, _ := s.locate(ctx, db) // only used in the error message
		return fmt.Errorf("%w: role %s may not migrate: use the role that owns the tables; to create them, GRANT USAGE, CREATE ON SCHEMA %s TO %[2]s, "+
			"or GRANT CREATE ON DATABASE %[4]s TO %[2]s if the schema does not exist", withoutHint(err), role, quote(cmp.Or(s.tables.Schema, p.home())), quote(on.database))
	case code == "3F000": // invalid_schema_name
		return fmt.Errorf("%w: the search_path of role %s has no schema that it may use: name a schema, or grant USAGE and CREATE on one", err, role)
	case code == "42P07", code == "42710": // duplicate_table, duplicate_object
		return fmt.Errorf("%w: the outbox needs this name: rename what has it, or choose other names with --prefix or Config.Prefix", err)
	case s.OverLimit(err) && ctx.Err() == nil:
		return fmt.Errorf("%w: migrate again, or raise the timeouts of role %s", err, role)
	case code == "55P03": // lock_not_available
		return fmt.Errorf("%w: a long transaction or a dump uses the outbox's tables: migrate again after it ends", err)
	}
	return err
}
