package integration_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/mysql"
)

// TestMigrateInterrupted stops a migration after each statement. Inspect must report the
// incomplete schema, and Migrate must complete it.
func TestMigrateInterrupted(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		all := peek.Step(f.Store, 1)
		for n := 1; n < len(all)-1; n++ {
			f.Exec(`DROP DATABASE IF EXISTS {schema}`)
			f.Exec(`CREATE DATABASE {schema}`)
			for _, statement := range all[:n] {
				if _, err := f.Plain.ExecContext(t.Context(), statement); err != nil {
					t.Fatal(err)
				}
			}
			found, err := f.Store.Inspect(t.Context(), f.DB)
			f.OK(err)
			if found.Version != 0 || len(found.Problems) == 0 {
				t.Errorf("after %d statements: %+v", n, found)
			}
			applied, err := f.Store.Migrate(t.Context(), f.DB)
			f.OK(err)
			f.Is("applied", applied, []int{1, 2, 3, 4, 5})
			f.Is("lanes", f.Count(`SELECT count(*) FROM {lane}`), lanes)
			found, err = f.Store.Inspect(t.Context(), f.DB)
			f.OK(err)
			f.Is("found", fmt.Sprint(found.Version, found.Lanes, found.Problems), "5 4 []")
		}
		f.everything()
	})
}

// TestUpgrade upgrades version 1, interrupted after each statement. Its messages must not
// change.
func TestUpgrade(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		second := peek.Step(f.Store, 2)
		for n := range len(second) - 1 {
			f.Exec(`DROP DATABASE IF EXISTS {schema}`)
			f.Exec(`CREATE DATABASE {schema}`)
			for _, statement := range slices.Concat(peek.Step(f.Store, 1), second[:n]) {
				if _, err := f.Plain.ExecContext(t.Context(), statement); err != nil {
					t.Fatal(err)
				}
			}
			f.InsertRun(storetest.Key(0), 3)
			f.InsertRun("", 1)
			const all = `SELECT CONCAT_WS(' ', seq, HEX(id), topic, created_at) FROM {ready} ORDER BY seq`
			before := f.List(all)
			found, err := f.Store.Inspect(t.Context(), f.DB)
			f.OK(err)
			if n < len(second)-2 {
				f.Is("before", fmt.Sprint(found.Version, found.Problems), "1 []")
			}
			_, err = f.Store.Migrate(t.Context(), f.DB)
			f.OK(err)
			f.Is("messages", f.List(all), before)
			found, err = f.Store.Inspect(t.Context(), f.DB)
			f.OK(err)
			f.Is("found", fmt.Sprint(found.Version, found.Lanes, found.Problems), "5 4 []")
		}
		f.Exec(`DROP TABLE {progress}`)
		if _, err := f.Store.Migrate(t.Context(), f.DB); err == nil {
			t.Error("a schema without one of its tables was found to be complete")
		}
		found, err := f.Store.Inspect(t.Context(), f.DB)
		f.OK(err)
		f.Is("problems without a table", len(found.Problems), 1)
	})
}

// TestMigrateRefuses checks that Migrate refuses schemas it cannot upgrade, and releases its
// lock.
func TestMigrateRefuses(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		tables := func(f *fixture) []string {
			return f.List(`SELECT table_name FROM information_schema.tables WHERE table_schema = ? ORDER BY 1`, f.Tables.Schema)
		}
		refuses := func(f *fixture, want string) {
			t.Helper()
			before := tables(f)
			applied, err := f.Store.Migrate(t.Context(), f.DB)
			if err == nil || len(applied) > 0 || !strings.Contains(err.Error(), want) {
				t.Errorf("applied %v, %v, want an error that says %q", applied, err, want)
			}
			f.Is("schema", tables(f), before)
			f.Await("the lock free", func() bool { return f.Count(`SELECT IS_FREE_LOCK('outbox_migrate')`) == 1 })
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
		f.InsertRun("", 1)
		f.Exec(`DELETE FROM {meta}`)
		refuses(f, "is empty")
		f.Exec(`DROP TABLE {meta}`)
		refuses(f, "_meta` missing")
	})
}

// Migrate waits for another one in steps that are shorter than any sensible read timeout.
func TestMigrateWaitsInSteps(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		other, err := f.DB.Conn(t.Context())
		f.OK(err)
		defer other.Close()
		_, err = other.ExecContext(t.Context(), `DO GET_LOCK('outbox_migrate', 600)`)
		f.OK(err)
		done := make(chan error, 1)
		go func() {
			_, err := f.Store.Migrate(t.Context(), f.DB)
			done <- err
		}()
		const waits = `SELECT info FROM information_schema.processlist WHERE state = 'User lock' AND info LIKE 'SELECT GET_LOCK%'`
		var waiting []string
		f.Await("Migrate to wait", func() bool { waiting = f.List(waits); return len(waiting) > 0 })
		f.Is("the wait", waiting[0], `SELECT GET_LOCK('outbox_migrate', 1)`)
		_, err = other.ExecContext(t.Context(), `DO RELEASE_LOCK('outbox_migrate')`)
		f.OK(err)
		f.OK(<-done)
	})
}

// TestMigrateByDBA runs the steps by hand. Migrate then has nothing to do.
func TestMigrateByDBA(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		f.Exec(`CREATE DATABASE {schema}`)
		db := f.Open(with(f.DSN, "multiStatements", "true"))
		for _, step := range f.Store.Steps() {
			if _, err := db.ExecContext(t.Context(), step.SQL); err != nil {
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
			"NotStrict":      {option: "sql_mode", value: "'NO_ENGINE_SUBSTITUTION'", want: "not strict"},
			"MissingTable":   {damage: `DROP TABLE {inbox}`, want: "_inbox` is missing"},
			"MissingMeta":    {damage: `DROP TABLE {meta}`, want: "_meta` is missing"},
			"MissingMetaRow": {damage: `DELETE FROM {meta}`, want: "_meta` is empty"},
			"Incomplete":     {damage: `UPDATE {meta} SET version = 0`, want: "interrupted"},
			"MissingLane":    {damage: `DELETE FROM {lane} WHERE lane = 2`, want: "1 of 4 lanes have no row"},
			"MissingLanes":   {damage: `DROP TABLE {lane}`, want: "_lane` is missing"},
			"LaneBeyond":     {damage: `INSERT INTO {lane} (lane) VALUES (4)`, want: "beyond the schema's 4 lanes"},
			"MissingIndex":   {damage: `ALTER TABLE {parked} DROP INDEX {name:parked_key}`, want: "has no index"},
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

// TestPlainInsert enqueues with plain SQL, as a service in another language would. Defaults
// apply, and a wrong lane is refused.
func TestPlainInsert(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for _, n := range []int{1, 3, lanes, 16, 1000, dialect.MaxLanes} {
			g := *f
			g.Tables.Lanes, g.Tables.Prefix = n, fmt.Sprint("lanes", n)
			g.Bind()
			g.Migrate()
			for i := range 20 {
				key := fmt.Sprint("key ", i)
				hash := dialect.KeyHash(key)
				lane := dialect.LaneOfKey(hash, n)
				insert := func(lane int) error {
					id := uuid.New()
					_, err := g.Plain.ExecContext(t.Context(), g.SQL(`
						INSERT INTO {ready} (lane, id, topic, {key}, key_hash, type) VALUES (?, ?, 't', ?, ?, 'y')`), lane, id[:], key, hash)
					return err
				}
				f.OK(insert(lane))
				if n > 1 && insert((lane+1)%n) == nil {
					t.Fatalf("key %q was let into the wrong lane of %d", key, n)
				}
			}
			// The key's hash and lane, computed by the server alone.
			g.Is("wrong hashes", g.Count(`
				SELECT COUNT(*) FROM {ready} WHERE key_hash <> CAST(CONV(LEFT(SHA2({key}, 256), 16), 16, -10) AS SIGNED)`), 0)
			g.Is("wrong lanes", g.Count(`
				SELECT COUNT(*) FROM {ready} WHERE lane <> CAST(CONV(LEFT(SHA2({key}, 256), 16), 16, 10) AS UNSIGNED) % ?`, n), 0)
			g.Is("defaults", g.Count(`
				SELECT COUNT(*) FROM {ready} WHERE content_type = 'application/json' AND headers = '{}' AND payload IS NULL AND replay = 0
				   AND ABS(TIMESTAMPDIFF(SECOND, created_at, UTC_TIMESTAMP())) < 60`), 20)
		}
		for name, text := range map[string]string{
			"KeyWithoutHash": `INSERT INTO {ready} (lane, id, topic, {key}, type) VALUES (0, RANDOM_BYTES(16), 't', 'k', 'y')`,
			"HashWithoutKey": `INSERT INTO {ready} (lane, id, topic, key_hash, type) VALUES (0, RANDOM_BYTES(16), 't', 0, 'y')`,
			"LaneBeyond":     `INSERT INTO {ready} (lane, id, topic, type) VALUES (4, RANDOM_BYTES(16), 't', 'y')`,
			"LaneBelow":      `INSERT INTO {parked} (lane, id, topic, type, available_at) VALUES (-1, RANDOM_BYTES(16), 't', 'y', UTC_TIMESTAMP(6))`,
			"LongID":         `INSERT INTO {ready} (lane, id, topic, type) VALUES (0, '0198c0de-0000-7000-8000-000000000000', 't', 'y')`,
			"LongTopic":      `INSERT INTO {ready} (lane, id, topic, type) VALUES (0, RANDOM_BYTES(16), REPEAT('t', 256), 'y')`,
			"NoTime":         `INSERT INTO {parked} (lane, id, topic, type) VALUES (1, RANDOM_BYTES(16), 't', 'y')`,
			"HeldWithoutKey": `INSERT INTO {parked} (lane, seq, id, topic, type, state) VALUES (1, 1, RANDOM_BYTES(16), 't', 'y', 'held')`,
			"HeldBlocks":     `INSERT INTO {parked} (lane, seq, id, topic, {key}, key_hash, type, state, blocking) VALUES (0, 1, RANDOM_BYTES(16), 't', '', 0, 'y', 'held', 1)`,
			"NoSuchState":    `INSERT INTO {parked} (lane, seq, id, topic, type, state) VALUES (0, 1, RANDOM_BYTES(16), 't', 'y', 'lost')`,
		} {
			// RANDOM_BYTES needs MariaDB 10.10.
			id := uuid.New()
			if _, err := f.Plain.ExecContext(t.Context(), f.SQL(strings.ReplaceAll(text, "RANDOM_BYTES(16)", fmt.Sprintf("x'%x'", id[:])))); err == nil {
				t.Errorf("%s was let in", name)
			}
		}
		id := uuid.New()
		f.Exec(`INSERT INTO {parked} (lane, id, topic, type, available_at) VALUES (1, ?, 't', 'y', UTC_TIMESTAMP(6))`, id[:])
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
			if got := mysql.New().Classify(err); got != dialect.Missing {
				t.Errorf("%s: %v is %v", name, err, got)
			}
		}
		f.Exec(`ALTER TABLE {done} PARTITION BY RANGE COLUMNS (done_at) (PARTITION old VALUES LESS THAN ('2020-01-01'))`)
		archive("no partition")
		f.Exec(`RENAME TABLE {done} TO {schema}.old`)
		archive("no table")
		f.Is("ready", len(f.ReadyTopics()), 2)
		s.Archive = false
		f.Settle(lease, s)
		f.Is("ready", len(f.ReadyTopics()), 0)
	})
}

// TestPartitionedDone works on a done table that is partitioned by time.
func TestPartitionedDone(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`ALTER TABLE {done} PARTITION BY RANGE COLUMNS (done_at) (
			PARTITION old VALUES LESS THAN ('2020-01-01'), PARTITION rest VALUES LESS THAN (MAXVALUE))`)
		f.InsertRun(storetest.Key(0), 6)
		lease := f.Claim(1, "me")
		all := f.ReadyTopics()
		f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs(all...)})
		f.Exec(`UPDATE {done} SET done_at = '2019-01-01' WHERE pos <= 3`)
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
