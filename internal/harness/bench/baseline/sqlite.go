package baseline

import (
	"context"
	"database/sql"
	"fmt"
)

func sqlite() *Baseline {
	return &Baseline{
		Name: "sqlite", OneWriter: true, Within: true,
		Create: []string{
			`CREATE TABLE {loop} (
				id INTEGER PRIMARY KEY AUTOINCREMENT, message_id BLOB NOT NULL UNIQUE,
				topic TEXT NOT NULL, key TEXT, type TEXT NOT NULL, content_type TEXT NOT NULL,
				headers TEXT NOT NULL, payload BLOB,
				created_at INTEGER NOT NULL DEFAULT (unixepoch()), published_at INTEGER)`,
			`CREATE INDEX {loop}_unpublished ON {loop} (id) WHERE published_at IS NULL`,
			`CREATE TABLE {business} (
				id INTEGER PRIMARY KEY AUTOINCREMENT, account INTEGER NOT NULL, amount INTEGER NOT NULL,
				created_at INTEGER NOT NULL DEFAULT (unixepoch()))`,
		},
		Business: `INSERT INTO {business} (account, amount) VALUES (?, ?)`,
		Insert: func(n int) string {
			return `INSERT INTO {loop} (message_id, topic, key, type, content_type, headers, payload) VALUES ` + placeholders(n, 7, question)
		},
		MessageID: func(id [16]byte) any { return id[:] },
		Select: func(limit int) string {
			return fmt.Sprintf(`SELECT id, message_id, topic, key, type, content_type, headers, payload, created_at
				FROM {loop} WHERE published_at IS NULL ORDER BY id LIMIT %d`, limit)
		},
		Update: amongIDs(`UPDATE {loop} SET published_at = unixepoch() WHERE id IN (`),
		Delete: amongIDs(`DELETE FROM {loop} WHERE id IN (`),
		Settings: []Setting{
			{Name: "journal_mode", Query: "PRAGMA journal_mode", Durable: []string{"wal", "delete", "truncate", "persist"}},
			{Name: "synchronous", Query: "PRAGMA synchronous", Durable: []string{"2", "3"}},
			{Name: "cache_size", Query: "PRAGMA cache_size"},
			{Name: "page_size", Query: "PRAGMA page_size"},
			{Name: "wal_autocheckpoint", Query: "PRAGMA wal_autocheckpoint"},
		},
		Tidy: func(ctx context.Context, db *sql.DB, _ []string) error {
			return scanned(ctx, db, "PRAGMA wal_checkpoint(TRUNCATE)")
		},
		Snapshot: []string{"BEGIN DEFERRED", "SELECT count(*) FROM {business}"},
	}
}
