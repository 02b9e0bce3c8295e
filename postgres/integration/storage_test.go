package integration_test

import (
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// TestCompression checks that every payload column uses lz4 if the server supports it.
func TestCompression(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		if f.Count(`SELECT count(*) FROM pg_settings WHERE name = 'default_toast_compression' AND 'lz4' = ANY (enumvals)`) == 0 {
			t.Skip("the server has no lz4")
		}
		partitioner := f.Store.(dialect.Partitioner)
		_, err := partitioner.PartitionDone(t.Context(), f.DB)
		f.OK(err)
		kept, err := partitioner.KeepPartitions(t.Context(), f.DB, time.Hour)
		f.OK(err)
		f.Is("has days", kept.Made > 0, true)
		f.Is("methods", f.List(`SELECT DISTINCT a.attcompression::text FROM pg_attribute AS a JOIN pg_class AS c ON c.oid = a.attrelid
			WHERE a.attname = 'payload' AND c.relnamespace = $1::text::regnamespace`, f.Tables.Schema), "[l]")
	})
}

// TestCompressionIsOptional makes the compression clause invalid, so that any server rejects it as an old one would.
func TestCompressionIsOptional(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Tables.Prefix = "plain"
		f.Bind()
		_, err := f.DB.ExecContext(t.Context(), strings.ReplaceAll(f.Store.Steps()[0].SQL, "SET COMPRESSION", "SET UNKNOWN"))
		f.OK(err)
		f.Migrate()
		f.everything()
	})
}

// TestInfiniteTimesAreRefused inserts times that no program could read.
func TestInfiniteTimesAreRefused(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for _, column := range []string{"created_at", "ready_at"} {
			_, err := f.DB.ExecContext(t.Context(), f.SQL(`INSERT INTO {ready} (lane, id, topic, type, `+column+`)
				VALUES (1, {uuid}, 't', 'y', 'infinity')`))
			if err == nil {
				t.Errorf("column %s accepted infinity, want an error", column)
			}
		}
	})
}
