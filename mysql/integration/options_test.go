package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestOptions runs every operation with driver and session options that must not matter.
func TestOptions(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		for name, options := range map[string][]string{
			"Defaults":         nil,
			"Prepared":         {"interpolateParams", "false"},
			"ClientFoundRows":  {"clientFoundRows", "true"},
			"ParseTime":        {"parseTime", "true", "loc", "Asia/Tokyo"},
			"NoAutocommit":     {"autocommit", "0"},
			"TimeZone":         {"time_zone", "'-11:00'"},
			"ReadUncommitted":  {isolation(server), "'READ-UNCOMMITTED'"},
			"RepeatableRead":   {isolation(server), "'REPEATABLE-READ'"},
			"Serializable":     {isolation(server), "'SERIALIZABLE'"},
			"Latin1":           {"charset", "latin1"},
			"GBK":              {"charset", "gbk"},
			"NoBackslash":      {"sql_mode", "'STRICT_ALL_TABLES,NO_BACKSLASH_ESCAPES,ANSI_QUOTES,PIPES_AS_CONCAT'"},
			"NoAutoValue":      {"sql_mode", "'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO,ONLY_FULL_GROUP_BY,NO_ZERO_DATE,NO_ZERO_IN_DATE'"},
			"PaddedChars":      {"sql_mode", "'STRICT_TRANS_TABLES,PAD_CHAR_TO_FULL_LENGTH'"},
			"RejectReadOnly":   {"rejectReadOnly", "true"},
			"ColumnsWithAlias": {"columnsWithAlias", "true"},
			"MultiStatements":  {"multiStatements", "true", "timeTruncate", "1h"},
			"Compressed":       {"compress", "true"},
		} {
			t.Run(name, func(t *testing.T) {
				f := unmigrated(t, with(server.DSN, options...))
				f.Migrate()
				f.everything()
			})
		}
	})
}

// TestDefaultIsolation runs a relay's turn while a producer's transaction is open. The relay must neither wait for the
// producer nor read its message.
func TestDefaultIsolation(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		f.Migrate()
		for _, level := range []string{"'READ-UNCOMMITTED'", "'SERIALIZABLE'"} {
			f.Clear()
			f.DB = f.Open(with(f.DSN, isolation(server), level))
			producer := f.Begin()
			f.OK(f.Store.Insert(t.Context(), producer, []dialect.Message{storetest.Message("open", "")}))
			f.Insert(storetest.Message("committed", ""))
			for range 2 { // the second poll needs no transaction
				_, err := f.Store.Poll(t.Context(), f.DB, "me", lanes)
				f.OK(err)
			}
			lease := f.Claim(1, "me")
			rows := f.Ready(1, 0, dialect.Limit{Rows: 10})
			f.Is(level, storetest.Topics(rows), "[committed]")
			f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs("committed")})
			f.OK(f.Store.Release(t.Context(), f.DB, lease))
			f.Is("problems", f.Inspect().Problems, "[]")
			f.OK(producer.Commit())
		}
	})
}

// In these character sets, a byte can swallow the backslash that escapes the next one.
func TestMultibyteCharacterSets(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		for _, option := range [][]string{
			{"charset", "gbk"},
			{"charset", "BIG5"},
			{"charset", "sjis"},
			{"charset", "cp932"},
			{"character_set_client", "'gbk'", "character_set_connection", "'gbk'"},
		} {
			t.Run(option[1], func(t *testing.T) {
				f := unmigrated(t, with(server.DSN, option...))
				f.Migrate()
				m := storetest.Message("quote", "")
				m.Payload = []byte("\xe0'\xe0\\")
				f.Insert(m)
				f.Is("payload", f.Ready(1, 0, dialect.Limit{Rows: 1})[0].Payload, m.Payload)
			})
		}
	})
}
