package integration_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlserver"
)

// TestMigrateInterrupted leaves nothing behind, because DDL is transactional.
func TestMigrateInterrupted(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d database) {
		f := unmigrated(t, d)
		f.Exec(`CREATE SCHEMA {schema}`)
		all := peek.Step(f.Store, 1)
		tx, err := f.DB.BeginTx(t.Context(), nil)
		f.OK(err)
		for _, statement := range all[:len(all)-1] {
			if _, err := tx.ExecContext(t.Context(), statement); err != nil {
				t.Fatal(err)
			}
		}
		f.OK(tx.Rollback())
		applied, err := f.Store.Migrate(t.Context(), f.DB)
		f.OK(err)
		f.Is("applied", applied, []int{1, 2, 3, 4, 5})
		f.everything()
	})
}

// TestMigrateRefuses checks that Migrate refuses schemas it cannot upgrade.
func TestMigrateRefuses(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		tables := func() []string {
			return f.List(`SELECT t.name FROM sys.tables AS t WHERE t.schema_id = SCHEMA_ID(@p1) ORDER BY t.name`, f.Tables.Schema)
		}
		refuses := func(f *fixture, want string) {
			t.Helper()
			before := tables()
			applied, err := f.Store.Migrate(t.Context(), f.DB)
			if err == nil || len(applied) > 0 || !strings.Contains(err.Error(), want) {
				t.Errorf("applied %v, %v, want an error that says %q", applied, err, want)
			}
			f.Is("schema", tables(), before)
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
		f.Insert(storetest.Message("waits", ""))
		f.Exec(`DELETE FROM {meta}`)
		refuses(f, "is empty")
		f.Exec(`DROP TABLE {meta}`)
		refuses(f, "_meta] missing")
	})
}

// TestMigrateByDBA runs the steps by hand in one batch. Migrate then has nothing to do.
func TestMigrateByDBA(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d database) {
		f := unmigrated(t, d)
		f.Exec(`CREATE SCHEMA {schema}`)
		for _, step := range f.Store.Steps() {
			if _, err := f.DB.ExecContext(t.Context(), "SET XACT_ABORT ON; BEGIN TRANSACTION;\n"+step.SQL+"\nCOMMIT"); err != nil {
				t.Fatal(err)
			}
		}
		f.Is("has an identity", f.Inspect().Identity != "", true)
		applied, err := f.Store.Migrate(t.Context(), f.DB)
		f.OK(err)
		f.Is("applied", len(applied), 0)
		f.everything()
	})
}

// TestInspect finds each problem.
func TestInspect(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d database) {
		none := unmigrated(t, d)
		found, err := none.Store.Inspect(t.Context(), none.DB)
		none.OK(err)
		none.Is("without tables", fmt.Sprint(found.Version, found.Lanes, found.Problems), "0 0 []")

		for name, c := range map[string]struct{ damage, want string }{
			"MissingTable":   {`DROP TABLE {inbox}`, "_inbox] is missing"},
			"MissingMeta":    {`DROP TABLE {meta}`, "_meta] is missing"},
			"MissingMetaRow": {`DELETE FROM {meta}`, "_meta] is empty"},
			"MissingLane":    {`DELETE FROM {lane} WHERE lane = 2`, "1 of 4 lanes have no row"},
			"MissingLanes":   {`DROP TABLE {lane}`, "_lane] is missing"},
			"LaneBeyond":     {`INSERT INTO {lane} (lane) VALUES (4)`, "beyond the schema's 4 lanes"},
			"MissingIndex":   {`DROP INDEX {name:parked_key} ON {parked}`, "has no index"},
			"DisabledIndex":  {`ALTER INDEX {name:done_id} ON {done} DISABLE`, "has no index"},
			"NoRowLocks":     {`ALTER INDEX {name:lane_pk} ON {lane} SET (ALLOW_ROW_LOCKS = OFF)`, "takes no row locks"},
		} {
			t.Run(name, func(t *testing.T) {
				if strings.HasPrefix(c.damage, "ALTER INDEX") {
					d.needsServer(t, "index options")
				}
				g := unmigrated(t, d)
				g.Migrate()
				g.Exec(c.damage)
				found, err := g.Store.Inspect(t.Context(), g.DB)
				g.OK(err)
				if len(found.Problems) != 1 || !strings.Contains(found.Problems[0], c.want) {
					t.Errorf("problems: %q, want one that says %q", found.Problems, c.want)
				}
			})
		}
	})
}

// hashSQL and laneSQL compute a key's hash and lane on the server, for producers in any
// language. The hash is the first 8 bytes of SHA-256.
const (
	hashSQL = `CAST(SUBSTRING(HASHBYTES('SHA2_256', [key]), 1, 8) AS bigint)`
	wrapSQL = ` % @p1 + @p1 + CASE WHEN ` + hashSQL + ` < 0 THEN @p2 ELSE 0 END) % @p1`
)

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
					_, err := g.DB.ExecContext(t.Context(), g.SQL(`
						INSERT INTO {ready} (lane, id, topic, [key], key_hash, type) VALUES (@p1, @p2, 0x74, @p3, @p4, 0x79)`), lane, id[:], []byte(key), hash)
					return err
				}
				f.OK(insert(lane))
				if n > 1 && insert((lane+1)%n) == nil {
					t.Fatalf("key %q was let into the wrong lane of %d", key, n)
				}
			}
			// The key's hash and lane, computed by the server alone.
			g.Is("wrong hashes", g.Count(`SELECT COUNT(*) FROM {ready} WHERE key_hash <> `+hashSQL), 0)
			g.Is("wrong lanes", g.Count(`SELECT COUNT(*) FROM {ready} WHERE lane <> (`+hashSQL+wrapSQL, n, powerModulo(n)), 0)
			g.Is("defaults", g.Count(`
				SELECT COUNT(*) FROM {ready} WHERE content_type = CAST('application/json' AS varbinary(255)) AND headers = 0x7B7D
				   AND payload IS NULL AND replay = 0 AND ABS(DATEDIFF(second, created_at, SYSUTCDATETIME())) < 60`), 20)
		}
		for name, text := range map[string]string{
			"KeyWithoutHash": `INSERT INTO {ready} (lane, id, topic, [key], type) VALUES (0, @p1, 0x74, 0x6B, 0x79)`,
			"HashWithoutKey": `INSERT INTO {ready} (lane, id, topic, key_hash, type) VALUES (0, @p1, 0x74, 0, 0x79)`,
			"LaneBeyond":     `INSERT INTO {ready} (lane, id, topic, type) VALUES (4, @p1, 0x74, 0x79)`,
			"LaneBelow":      `INSERT INTO {parked} (lane, id, topic, type, available_at) VALUES (-1, @p1, 0x74, 0x79, SYSUTCDATETIME())`,
			"LongID":         `INSERT INTO {ready} (lane, id, topic, type) VALUES (0, CAST('0198c0de-0000-7000-8000-000000000000' AS varbinary(36)), 0x74, @p1)`,
			"TextID":         `INSERT INTO {ready} (lane, id, topic, type) VALUES (0, '0198c0de000070008000000000000000', 0x74, @p1)`,
			"LongTopic":      `INSERT INTO {ready} (lane, id, topic, type) VALUES (0, @p1, CAST(REPLICATE('t', 256) AS varbinary(256)), 0x79)`,
			"NoTime":         `INSERT INTO {parked} (lane, id, topic, type) VALUES (1, @p1, 0x74, 0x79)`,
			"NoTwin":         `INSERT INTO {parked} (lane, seq, id, topic, type, state) VALUES (1, 1, @p1, 0x74, 0x79, 'dead')`,
			"HeldWithoutKey": `INSERT INTO {parked} (lane, seq, twin, id, topic, type, state) VALUES (1, 1, 1, @p1, 0x74, 0x79, 'held')`,
			"HeldBlocks":     `INSERT INTO {parked} (lane, seq, twin, id, topic, [key], key_hash, type, state, blocking) VALUES (0, 1, 1, @p1, 0x74, 0x, 0, 0x79, 'held', 1)`,
			"NoSuchState":    `INSERT INTO {parked} (lane, seq, twin, id, topic, type, state) VALUES (0, 1, 1, @p1, 0x74, 0x79, 'lost')`,
		} {
			id := uuid.New()
			if _, err := f.DB.ExecContext(t.Context(), f.SQL(text), id[:]); err == nil {
				t.Errorf("%s was let in", name)
			}
		}
		id := uuid.New()
		f.Exec(`INSERT INTO {parked} (lane, id, topic, type, available_at) VALUES (1, @p1, 0x74, 0x79, SYSUTCDATETIME())`, id[:])
		moved, _, err := f.Store.Surface(t.Context(), f.DB, f.Claim(1, "me"), 9)
		f.OK(err)
		f.Is("surfaced", moved, 1)
	})
}

// powerModulo is 2^64 modulo n.
func powerModulo(n int) int {
	p := 1 % n
	for range 64 {
		p = 2 * p % n
	}
	return p
}

// TestTriggers gives every table a trigger that changes other rows and returns a result. That
// distorts row counts and forbids OUTPUT.
func TestTriggers(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.needsServer(t, "triggers")
		f.Exec(`CREATE TABLE {schema}.[noise] (n int NOT NULL)`)
		for i, table := range []string{"{ready}", "{parked}", "{done}", "{lane}", "{inbox}", "{meta}"} {
			f.Exec(fmt.Sprintf(`CREATE TRIGGER {schema}.[noise_%d] ON %s AFTER INSERT, UPDATE, DELETE AS
				INSERT INTO {schema}.[noise] (n) VALUES (1), (2), (3)`, i, table))
		}
		f.everything()
	})
}

// TestOldTools inserts in sessions whose SET options would refuse filtered indexes and
// computed columns.
func TestOldTools(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.needsServer(t, "ANSI options")
		conn, err := f.DB.Conn(t.Context())
		f.OK(err)
		defer func() { _ = conn.Close() }()
		for _, option := range []string{"QUOTED_IDENTIFIER OFF", "ARITHABORT OFF", "ANSI_WARNINGS OFF", "ANSI_NULLS OFF", "CONCAT_NULL_YIELDS_NULL OFF"} {
			_, err := conn.ExecContext(t.Context(), "SET "+option)
			f.OK(err)
		}
		for _, text := range []string{
			`INSERT INTO {ready} (lane, id, topic, type) VALUES (1, NEWID(), 0x74, 0x79)`,
			`INSERT INTO {parked} (lane, id, topic, type, available_at) VALUES (1, NEWID(), 0x74, 0x79, SYSUTCDATETIME())`,
		} {
			_, err := conn.ExecContext(t.Context(), f.SQL(text))
			f.OK(err)
		}
	})
}

// TestArchiveMissing checks that a missing archive is classified as Missing, and that messages
// can still be settled without it.
func TestArchiveMissing(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.InsertRun(storetest.Key(0), 2)
		lease := f.Claim(1, "me")
		s := dialect.Settlement{Archive: true, Published: f.Refs(f.ReadyTopics()...)}
		f.Exec(`DROP TABLE {done}`)
		_, err := f.Store.Settle(t.Context(), f.DB, lease, time.Hour, s)
		f.Is("class", sqlserver.New().Classify(err), dialect.Missing)
		f.Is("ready", len(f.ReadyTopics()), 2)
		s.Archive = false
		f.Settle(lease, s)
		f.Is("ready", len(f.ReadyTopics()), 0)
	})
}

// TestLateCommit checks that a key's message is never read without its predecessor when an
// earlier transaction commits late.
func TestLateCommit(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		tx := f.Begin()
		f.OK(f.Store.Insert(t.Context(), tx, []dialect.Message{storetest.Message("late", storetest.Key(1))}))
		f.InsertRun(storetest.Key(0), 2)
		done := make(chan []string, 1)
		go func() {
			rows, err := f.Store.Ready(context.WithoutCancel(t.Context()), f.DB, 1, 0, dialect.Limit{Rows: 9})
			if err != nil {
				t.Error(err)
			}
			done <- storetest.Topics(rows)
		}()
		want := []string{storetest.Key(0) + ".1", storetest.Key(0) + ".2"}
		if f.rcsi == "OFF" {
			f.blocked(1)
			want = append([]string{"late"}, want...)
		} else {
			f.Is("read beside the open transaction", <-done, want)
			done <- want
		}
		f.OK(tx.Commit())
		f.Is("read", <-done, want)
		// Poll, Stats and Recorded never wait.
		tx = f.Begin()
		f.OK(f.Store.Insert(t.Context(), tx, []dialect.Message{storetest.Message("later", storetest.Key(1))}))
		_, err := f.Store.Record(t.Context(), tx, "me", "id")
		f.OK(err)
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		lanes, err := f.Store.Poll(short, f.DB, "me", 9)
		f.OK(err)
		f.Is("lanes", storetest.LanesOf(lanes), []int{1})
		stats, err := f.Store.Stats(short, f.DB, 99)
		f.OK(err)
		f.Is("ready", stats.Ready, 3)
		there, err := f.Store.Recorded(short, f.DB, "me", "id")
		f.OK(err)
		f.Is("recorded", there, false)
	})
}

// TestRecordKeepsTransaction checks that Record leaves the transaction usable with either
// XACT_ABORT, and distinguishes ids that the server compares as equal.
func TestRecordKeepsTransaction(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for i, setting := range []string{"ON", "OFF"} {
			tx, err := f.DB.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelSnapshot})
			f.OK(err)
			_, err = tx.ExecContext(t.Context(), "SET XACT_ABORT "+setting)
			f.OK(err)
			for j, id := range []string{"a", "a\x00", "A", "a ", "", strings.Repeat("x", 2000)} {
				consumer := fmt.Sprint("consumer ", i)
				for k, want := range []bool{true, false, false} {
					fresh, err := f.Store.Record(t.Context(), tx, consumer, id)
					f.OK(err)
					f.Is(fmt.Sprint("fresh ", j, k), fresh, want)
				}
			}
			f.OK(tx.Commit())
		}
		f.Is("entries", f.Count(`SELECT COUNT(*) FROM {inbox}`), 12)
	})
}
