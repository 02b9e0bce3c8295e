package integration_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/oracle"
)

// TestMigrateInterrupted stops a migration after each statement. Inspect must report the
// incomplete schema, and Migrate must complete it.
func TestMigrateInterrupted(t *testing.T) {
	long.Skip(t)
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		all := unmade(t, server.DSN).step(1)
		for n := 1; n < len(all)-2; n++ {
			f := unmigrated(t, server.DSN)
			for _, statement := range f.step(1)[:n] {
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
			f.Is("lanes", f.Count(`SELECT COUNT(*) FROM {lane}`), lanes)
			found, err = f.Store.Inspect(t.Context(), f.DB)
			f.OK(err)
			f.Is("found", fmt.Sprint(found.Version, found.Lanes, found.Problems), "5 4 []")
		}
	})
}

// TestMigrateRefuses checks that Migrate refuses schemas it cannot upgrade.
func TestMigrateRefuses(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		tables := func(f *fixture) []string {
			return f.List(`SELECT table_name FROM all_tables WHERE owner = '` + strings.ToUpper(f.Tables.Schema) + `' ORDER BY 1`)
		}
		refuses := func(f *fixture, want string) {
			t.Helper()
			before := tables(f)
			applied, err := f.Store.Migrate(t.Context(), f.DB)
			if err == nil || len(applied) > 0 || !strings.Contains(err.Error(), want) {
				t.Errorf("applied %v, %v, want an error that says %q", applied, err, want)
			}
			f.Is("schema", tables(f), before)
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
		f.InsertRun("key", 1)
		f.Exec(`DELETE FROM {meta}`)
		refuses(f, "is empty")
		f.Exec(`DROP TABLE {meta}`)
		refuses(f, `_META" missing`)
	})
}

// TestMigrateByDBA runs the steps by hand. Migrate then has nothing to do.
func TestMigrateByDBA(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		// Split as SQL*Plus does: at a semicolon that ends a line.
		for _, step := range f.Store.Steps() {
			for statement := range strings.SplitSeq(step.SQL, ";\n") {
				if strings.TrimSpace(statement) == "" {
					continue
				}
				if _, err := f.Plain.ExecContext(t.Context(), statement); err != nil {
					t.Fatal(err)
				}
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
	onEach(t, func(t *testing.T, f *fixture) {
		none := unmigrated(t, f.DSN)
		found, err := none.Store.Inspect(t.Context(), none.DB)
		f.OK(err)
		f.Is("without tables", fmt.Sprint(found.Version, found.Lanes, found.Problems), "0 0 []")

		for name, c := range map[string]struct{ damage, want string }{
			"MissingTable":   {`DROP TABLE {inbox}`, `_INBOX" is missing`},
			"MissingMeta":    {`DROP TABLE {meta}`, `_META" is missing`},
			"MissingMetaRow": {`DELETE FROM {meta}`, `_META" is empty`},
			"Incomplete":     {`UPDATE {meta} SET version = 0`, "interrupted"},
			"MissingLane":    {`DELETE FROM {lane} WHERE lane = 2`, "1 of 4 lanes have no row"},
			"MissingLanes":   {`DROP TABLE {lane}`, `_LANE" is missing`},
			"LaneBeyond":     {`INSERT INTO {lane} (lane) VALUES (4)`, "beyond the schema's 4 lanes"},
			"MissingIndex":   {`DROP INDEX {schema}.{name:parked_key}`, "has no index"},
			"UnusableIndex":  {`ALTER INDEX {schema}.{name:done_id} UNUSABLE`, "unusable"},
		} {
			t.Run(name, func(t *testing.T) {
				g := unmigrated(t, f.DSN)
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

// hashSQL is the hash of a key in SQL, laneSQL its lane, for producers in other languages.
// The first 8 bytes of SHA-256 are at most 2^64 - 1, and signed from 2^63 on.
const (
	unsignedSQL = `TO_NUMBER(SUBSTR(RAWTOHEX(STANDARD_HASH(key, 'SHA256')), 1, 16), 'XXXXXXXXXXXXXXXX')`
	hashSQL     = `CASE WHEN ` + unsignedSQL + ` >= 9223372036854775808 THEN ` + unsignedSQL + ` - 18446744073709551616 ELSE ` + unsignedSQL + ` END`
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
					_, err := g.Plain.ExecContext(t.Context(), g.SQL(`
						INSERT INTO {ready} (lane, id, topic, key, key_hash, type)
						VALUES (?, ?, UTL_RAW.CAST_TO_RAW('t'), ?, ?, UTL_RAW.CAST_TO_RAW('y'))`), lane, id[:], []byte(key), hash)
					return err
				}
				f.OK(insert(lane))
				if n > 1 && insert((lane+1)%n) == nil {
					t.Fatalf("key %q was let into the wrong lane of %d", key, n)
				}
			}
			// The key's hash and lane, computed by the server alone.
			g.Is("wrong hashes", g.Count(`SELECT COUNT(*) FROM {ready} WHERE key_hash <> `+hashSQL), 0)
			g.Is("wrong lanes", g.Count(`SELECT COUNT(*) FROM {ready} WHERE lane <> MOD(`+unsignedSQL+`, ?)`, n), 0)
			g.Is("defaults", g.Count(`
				SELECT COUNT(*) FROM {ready} WHERE {text content_type} = 'application/json' AND headers IS NULL AND payload IS NULL
				   AND payload_empty = 0 AND replay = 0
				   AND created_at BETWEEN SYS_EXTRACT_UTC(SYSTIMESTAMP) - INTERVAL '1' MINUTE AND SYS_EXTRACT_UTC(SYSTIMESTAMP)`), 20)
			rows, err := g.Store.Ready(t.Context(), g.DB, dialect.LaneOfKey(dialect.KeyHash("key 0"), n), 0, dialect.Limit{Rows: 100})
			f.OK(err)
			if len(rows) == 0 || rows[0].Headers != "{}" || rows[0].ContentType != "application/json" || rows[0].Payload != nil {
				t.Errorf("read back: %+v", rows)
			}
		}
		for name, text := range map[string]string{
			"KeyWithoutHash": `INSERT INTO {ready} (lane, id, topic, key, type) VALUES (0, SYS_GUID(), HEXTORAW('74'), HEXTORAW('6B'), HEXTORAW('79'))`,
			"HashWithoutKey": `INSERT INTO {ready} (lane, id, topic, key_hash, type) VALUES (0, SYS_GUID(), HEXTORAW('74'), 0, HEXTORAW('79'))`,
			"LaneBeyond":     `INSERT INTO {ready} (lane, id, topic, type) VALUES (4, SYS_GUID(), HEXTORAW('74'), HEXTORAW('79'))`,
			"LaneBelow":      `INSERT INTO {parked} (lane, id, topic, type, available_at) VALUES (-1, SYS_GUID(), HEXTORAW('74'), HEXTORAW('79'), SYS_EXTRACT_UTC(SYSTIMESTAMP))`,
			"LongID":         `INSERT INTO {ready} (lane, id, topic, type) VALUES (0, UTL_RAW.CONCAT(SYS_GUID(), SYS_GUID()), HEXTORAW('74'), HEXTORAW('79'))`,
			"LongTopic":      `INSERT INTO {ready} (lane, id, topic, type) VALUES (0, SYS_GUID(), UTL_RAW.COPIES(HEXTORAW('74'), 256), HEXTORAW('79'))`,
			"NoTopic":        `INSERT INTO {ready} (lane, id, topic, type) VALUES (0, SYS_GUID(), NULL, HEXTORAW('79'))`,
			"NoTime":         `INSERT INTO {parked} (lane, id, topic, type) VALUES (1, SYS_GUID(), HEXTORAW('74'), HEXTORAW('79'))`,
			"HeldWithoutKey": `INSERT INTO {parked} (lane, seq, id, topic, type, state) VALUES (1, 1, SYS_GUID(), HEXTORAW('74'), HEXTORAW('79'), 3)`,
			"HeldBlocks":     `INSERT INTO {parked} (lane, seq, id, topic, key, key_hash, type, state, blocking) VALUES (0, 1, SYS_GUID(), HEXTORAW('74'), HEXTORAW('6B'), 0, HEXTORAW('79'), 3, 1)`,
			"NoSuchState":    `INSERT INTO {parked} (lane, seq, id, topic, type, state) VALUES (0, 1, SYS_GUID(), HEXTORAW('74'), HEXTORAW('79'), 5)`,
			"SeqGiven":       `INSERT INTO {ready} (seq, lane, id, topic, type) VALUES (1, 0, SYS_GUID(), HEXTORAW('74'), HEXTORAW('79'))`,
		} {
			if _, err := f.Plain.ExecContext(t.Context(), f.SQL(text)); err == nil || strings.HasPrefix(err.Error(), "ORA-009") {
				t.Errorf("%s was let in, or is no valid statement: %v", name, err)
			}
		}
		f.Exec(`INSERT INTO {parked} (lane, id, topic, type, available_at) VALUES (1, SYS_GUID(), HEXTORAW('74'), HEXTORAW('79'), SYS_EXTRACT_UTC(SYSTIMESTAMP))`)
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
		f.Exec(`DROP TABLE {done}`)
		_, err := f.Store.Settle(t.Context(), f.DB, lease, time.Hour, s)
		if got := oracle.New().Classify(err); got != dialect.Missing {
			t.Errorf("%v is %v", err, got)
		}
		f.Is("ready", len(f.ReadyTopics()), 2)
		s.Archive = false
		f.Settle(lease, s)
		f.Is("ready", len(f.ReadyTopics()), 0)
	})
}
