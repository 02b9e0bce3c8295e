package integration_test

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// TestMigrateRefuses checks that Migrate refuses schemas it cannot upgrade.
func TestMigrateRefuses(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		refuses := func(f *fixture, want string) {
			t.Helper()
			before := f.List(`SELECT relname FROM pg_class WHERE relnamespace = $1::regnamespace ORDER BY 1`, quote(f.Tables.Schema))
			applied, err := f.Store.Migrate(t.Context(), f.DB)
			if err == nil || len(applied) > 0 || !strings.Contains(err.Error(), want) {
				t.Errorf("applied %v, %v, want an error that says %q", applied, err, want)
			}
			f.Is("schema", f.List(`SELECT relname FROM pg_class WHERE relnamespace = $1::regnamespace ORDER BY 1`, quote(f.Tables.Schema)), before)
		}
		applied, err := f.Store.Migrate(t.Context(), f.DB)
		f.OK(err)
		f.Is("applied again", len(applied), 0)

		other := *f
		other.Tables.Lanes = 5
		other.Bind()
		refuses(&other, "has 4 lanes and lanes is set to 5")
		f.Exec(`UPDATE {meta} SET version = 99`)
		refuses(f, "version 99")
		f.InsertRun(storetest.Key(0), 1)
		f.Exec(`DELETE FROM {meta}`)
		refuses(f, "is empty")
		f.Exec(`DROP TABLE {meta}`)
		refuses(f, "_meta\" missing")
	})
}

// TestMigrateRolledBack leaves nothing behind when a step fails half-way.
func TestMigrateRolledBack(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		g := *f
		g.Tables.Prefix = "second"
		g.Bind()
		// An existing index has a name that the new schema needs.
		f.Exec(`CREATE INDEX ` + quote("second_done_id") + ` ON {done} (id)`)
		_, err := g.Store.Migrate(t.Context(), g.DB)
		if err == nil {
			t.Fatal("migrated though a name was taken")
		}
		f.Is("tables", f.Count(`SELECT count(*) FROM pg_tables WHERE schemaname = $1 AND tablename LIKE 'second%'`, f.Tables.Schema), 0)
		f.Exec(`DROP INDEX ` + quote(f.Tables.Schema) + `.second_done_id`)
		g.Migrate()
	})
}

// TestMigrateByDBA runs the steps by hand. Migrate then has nothing to do.
func TestMigrateByDBA(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		f.Exec(`CREATE SCHEMA {schema}`)
		for _, step := range f.Store.Steps() {
			if _, err := f.DB.ExecContext(t.Context(), step.SQL); err != nil {
				t.Fatal(err)
			}
		}
		applied, err := f.Store.Migrate(t.Context(), f.DB)
		f.OK(err)
		f.Is("applied", len(applied), 0)
		f.everything()
	})
}

// TestInspect finds each problem.
func TestInspect(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		none := unmigrated(t, f.DSN)
		found, err := none.Store.Inspect(t.Context(), none.DB)
		f.OK(err)
		f.Is("without tables", fmt.Sprint(found.Version, found.Lanes, found.Problems), "0 0 []")

		for name, c := range map[string]struct {
			option, value string // of the DSN
			damage        string
			want          string
		}{
			"ReadOnly":        {option: "default_transaction_read_only", value: "on", want: "read-only"},
			"Asynchronous":    {option: "synchronous_commit", value: "off", want: "synchronous_commit"},
			"MissingTable":    {damage: `DROP TABLE {inbox}`, want: `_inbox" is missing`},
			"MissingMeta":     {damage: `DROP TABLE {meta}`, want: `_meta" is missing`},
			"MissingMetaRow":  {damage: `DELETE FROM {meta}`, want: `_meta" is empty`},
			"MissingLane":     {damage: `DELETE FROM {lane} WHERE lane = 2`, want: "1 of 4 lanes have no row"},
			"MissingLanes":    {damage: `DROP TABLE {lane}`, want: `_lane" is missing`},
			"LaneBeyond":      {damage: `INSERT INTO {lane} (lane) VALUES (4)`, want: "beyond the schema's 4 lanes"},
			"SequenceCache":   {damage: `ALTER TABLE {ready} ALTER COLUMN seq SET CACHE 20`, want: "cache 20"},
			"SequenceBack":    {damage: `ALTER TABLE {ready} ALTER COLUMN seq SET INCREMENT -1`, want: "increment -1"},
			"SequenceCycle":   {damage: `ALTER TABLE {ready} ALTER COLUMN seq SET CYCLE`, want: "cycle true"},
			"SequenceMissing": {damage: `ALTER TABLE {ready} ALTER COLUMN seq DROP IDENTITY`, want: "no identity"},
		} {
			t.Run(name, func(t *testing.T) {
				g := unmigrated(t, f.DSN)
				g.Migrate()
				if c.option != "" {
					g.DB = g.Open(with(f.DSN, c.option, c.value))
				} else {
					g.Exec(c.damage)
				}
				found, err := g.Store.Inspect(t.Context(), g.DB)
				g.OK(err)
				if len(found.Problems) != 1 || !strings.Contains(found.Problems[0], c.want) {
					t.Errorf("problems: %q, want one that says %q", found.Problems, c.want)
				}
			})
		}
	})
}

// TestEncoding detects a database that does not validate text.
func TestEncoding(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		name := "ascii_" + storetest.Random()
		f.Exec(`CREATE DATABASE ` + name + ` ENCODING 'SQL_ASCII' LC_COLLATE 'C' LC_CTYPE 'C' TEMPLATE template0`)
		t.Cleanup(func() {
			g := &fixture{storetest.Fixture{TB: t, Engine: engine}}
			g.DB = g.Open(f.DSN)
			if _, err := g.DB.ExecContext(context.WithoutCancel(t.Context()), `DROP DATABASE `+name); err != nil {
				t.Error(err)
			}
		})
		u, err := url.Parse(f.DSN)
		f.OK(err)
		u.Path = "/" + name
		db := f.Open(u.String())
		found, err := f.Store.Inspect(t.Context(), db)
		f.OK(err)
		if len(found.Problems) != 1 || !strings.Contains(found.Problems[0], "SQL_ASCII") {
			t.Errorf("problems: %q", found.Problems)
		}
		f.OK(db.Close())
	})
}

// TestPlainInsert enqueues with plain SQL, as a service in another language would. Defaults
// apply, and a wrong lane is refused.
func TestPlainInsert(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for _, n := range []int{1, 3, lanes, 16, 1000, dialect.MaxLanes} {
			g := *f
			g.Tables.Lanes, g.Tables.Prefix = n, fmt.Sprint("lanes", n)
			g.Bind()
			g.Migrate()
			for i := range 40 {
				key := fmt.Sprint("key ", i)
				hash := dialect.KeyHash(key)
				lane := dialect.LaneOfKey(hash, n)
				insert := func(lane int) error {
					_, err := g.DB.ExecContext(t.Context(), g.SQL(`
						INSERT INTO {ready} (lane, id, topic, key, key_hash, type) VALUES ($1, $2, 't', $3, $4, 'y')`), lane, uuid.New(), key, hash)
					return err
				}
				f.OK(insert(lane))
				if n > 1 && insert((lane+1)%n) == nil {
					t.Fatalf("key %q was let into the wrong lane of %d", key, n)
				}
			}
			// The key's hash and lane, computed by the server alone.
			g.Is("wrong hashes", g.Count(`
				SELECT count(*) FROM {ready} WHERE key_hash <> ('x' || encode(substr(sha256(convert_to(key, 'UTF8')), 1, 8), 'hex'))::bit(64)::bigint`), 0)
		}
		for name, text := range map[string]string{
			"KeyWithoutHash": `INSERT INTO {ready} (lane, id, topic, key, type) VALUES (0, {uuid}, 't', 'k', 'y')`,
			"HashWithoutKey": `INSERT INTO {ready} (lane, id, topic, key_hash, type) VALUES (0, {uuid}, 't', 0, 'y')`,
			"LaneBeyond":     `INSERT INTO {ready} (lane, id, topic, type) VALUES (4, {uuid}, 't', 'y')`,
			"LaneBelow":      `INSERT INTO {parked} (lane, id, topic, type, available_at) VALUES (-1, {uuid}, 't', 'y', now())`,
			"OwnSeq":         `INSERT INTO {ready} (lane, seq, id, topic, type) VALUES (1, 1, {uuid}, 't', 'y')`,
			"NoTime":         `INSERT INTO {parked} (lane, id, topic, type) VALUES (1, {uuid}, 't', 'y')`,
			"HeldWithoutKey": `INSERT INTO {parked} (lane, seq, id, topic, type, state) VALUES (1, 1, {uuid}, 't', 'y', 'held')`,
			"HeldBlocks":     `INSERT INTO {parked} (lane, seq, id, topic, key, key_hash, type, state, blocking) VALUES (0, 1, {uuid}, 't', '', 0, 'y', 'held', true)`,
		} {
			if _, err := f.DB.ExecContext(t.Context(), f.SQL(text)); err == nil {
				t.Errorf("%s was let in", name)
			}
		}
		f.Exec(`INSERT INTO {parked} (lane, id, topic, type, available_at) VALUES (1, {uuid}, 't', 'y', now())`)
		moved, _, err := f.Store.Surface(t.Context(), f.DB, f.Claim(1, "me"), 9)
		f.OK(err)
		f.Is("surfaced", moved, 1)
	})
}

// TestArchiveMissing checks that a missing archive is classified as Missing, and that messages
// can still be settled without it.
func TestArchiveMissing(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.InsertRun(storetest.Key(0), 2)
		lease := f.Claim(1, "me")
		s := dialect.Settlement{Archive: true, Published: f.Refs(f.ReadyTopics()...)}
		archive := func(name string) {
			t.Helper()
			_, err := f.Store.Settle(t.Context(), f.DB, lease, time.Hour, s)
			if got := postgres.New().Classify(err); got != dialect.Missing {
				t.Errorf("%s: %v is %v", name, err, got)
			}
		}
		f.Exec(`ALTER TABLE {done} RENAME TO old`)
		archive("no table")
		f.Exec(`CREATE TABLE {done} (LIKE {schema}.old INCLUDING DEFAULTS) PARTITION BY RANGE (done_at)`)
		f.Exec(`ALTER TABLE {done} ALTER pos DROP NOT NULL`)
		archive("no partition")
		f.Is("ready", len(f.ReadyTopics()), 2)
		s.Archive = false
		f.Settle(lease, s)
		f.Is("ready", len(f.ReadyTopics()), 0)
	})
}

// TestPartitionedDone works on a done table that is partitioned by time.
func TestPartitionedDone(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`ALTER TABLE {done} RENAME TO old`)
		f.Exec(`CREATE TABLE {done} (LIKE {schema}.old INCLUDING DEFAULTS INCLUDING CONSTRAINTS, PRIMARY KEY (done_at, pos)) PARTITION BY RANGE (done_at)`)
		// Identity columns on partitioned tables need PostgreSQL 17.
		f.Exec(`CREATE SEQUENCE {schema}.done_pos`)
		f.Exec(`ALTER TABLE {done} ALTER pos SET DEFAULT nextval('` + quote(f.Tables.Schema) + `.done_pos')`)
		f.Exec(`CREATE TABLE {schema}.before PARTITION OF {done} FOR VALUES FROM (MINVALUE) TO ('2020-01-01')`)
		f.Exec(`CREATE TABLE {schema}.after PARTITION OF {done} FOR VALUES FROM ('2020-01-01') TO (MAXVALUE)`)
		f.InsertRun(storetest.Key(0), 6)
		lease := f.Claim(1, "me")
		all := f.ReadyTopics()
		f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs(all...)})
		// Rows of both partitions have the same ctids.
		f.Exec(`UPDATE {done} SET done_at = '2019-01-01' WHERE pos <= 3`)
		f.Exec(`WITH gone AS (DELETE FROM {done} WHERE pos > 3 RETURNING *) INSERT INTO {done} SELECT * FROM gone`)
		f.Exec(`VACUUM FULL {done}`)
		f.Is("places twice", f.Count(`SELECT count(*) FROM (SELECT ctid FROM {done} GROUP BY ctid HAVING count(*) > 1) AS t`), 3)
		n, err := f.Store.Purge(t.Context(), f.DB, 0, 2)
		f.OK(err)
		f.Is("purged", n, 2)
		f.Is("left", f.List(`SELECT topic FROM {done} ORDER BY done_at, pos`), all[2:])
		n, next, err := f.Store.Replay(t.Context(), f.DB, dialect.Filter{All: true}, nil, 3)
		f.OK(err)
		f.Is("replayed", n, 3)
		n, _, err = f.Store.Replay(t.Context(), f.DB, dialect.Filter{All: true}, next, 3)
		f.OK(err)
		f.Is("replayed", n, 1)
		f.Is("ready", f.ReadyTopics(), all[2:])
	})
}
