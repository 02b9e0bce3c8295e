package main

import "context"

// statements are an engine's SQL for the consumers' measures.
type statements struct {
	create                      []string // the table handled is the peers' inbox, and checkpoint is for consumeWorkers
	recordID, saveCheckpoint    string
	insertEffect, updateProduct string
	compactInbox, inboxSize     string                                          // empty if the engine gives no exact size
	further                     []string                                        // what a handler may run after insertEffect; each takes the key
	startTally                  func(context.Context, *database) (tally, error) // nil on SQLite
}

var consumerSQL = map[*engine]*statements{
	postgresEngine: {
		create: []string{
			`CREATE TABLE effects (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, k integer NOT NULL, n integer NOT NULL)`,
			`CREATE TABLE products (id integer PRIMARY KEY, sold integer NOT NULL DEFAULT 0)`,
			`CREATE TABLE accounts (id integer PRIMARY KEY, balance integer NOT NULL DEFAULT 0, changes integer NOT NULL DEFAULT 0)`,
			`CREATE TABLE history (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, account integer NOT NULL, note varchar(100) NOT NULL)`,
			`CREATE TABLE handled (id uuid PRIMARY KEY, at timestamptz NOT NULL DEFAULT now())`,
			`CREATE TABLE checkpoint (id integer PRIMARY KEY, seq bigint NOT NULL DEFAULT 0)`,
			`CHECKPOINT`,
		},
		recordID:       `INSERT INTO handled (id) VALUES ($1) ON CONFLICT DO NOTHING`,
		saveCheckpoint: `UPDATE checkpoint SET seq = $1 WHERE id = $2`,
		insertEffect:   `INSERT INTO effects (k, n) VALUES ($1, $2)`,
		updateProduct:  `UPDATE products SET sold = sold + 1 WHERE id = $1`,
		compactInbox:   `VACUUM FULL handled, ours_inbox`,
		inboxSize:      `SELECT greatest(pg_total_relation_size('handled'), pg_total_relation_size('ours_inbox'))`,
		further: []string{
			`SELECT balance FROM accounts WHERE id = $1`,
			`UPDATE accounts SET balance = balance + 1 WHERE id = $1`,
			`INSERT INTO history (account, note) VALUES ($1, 'the balance has changed')`,
			`UPDATE accounts SET changes = changes + 1 WHERE id = $1`,
		},
		startTally: tallyPostgres,
	},
	mysqlEngine: {
		create: []string{
			`CREATE TABLE effects (id bigint AUTO_INCREMENT PRIMARY KEY, k integer NOT NULL, n integer NOT NULL)`,
			`CREATE TABLE products (id integer PRIMARY KEY, sold integer NOT NULL DEFAULT 0)`,
			`CREATE TABLE accounts (id integer PRIMARY KEY, balance integer NOT NULL DEFAULT 0, changes integer NOT NULL DEFAULT 0)`,
			`CREATE TABLE history (id bigint AUTO_INCREMENT PRIMARY KEY, account integer NOT NULL, note varchar(100) NOT NULL)`,
			`CREATE TABLE handled (id binary(16) PRIMARY KEY, at datetime(6) NOT NULL DEFAULT now(6))`,
			`CREATE TABLE checkpoint (id integer PRIMARY KEY, seq bigint NOT NULL DEFAULT 0)`,
		},
		recordID:       `INSERT IGNORE INTO handled (id) VALUES (unhex(replace(?, '-', '')))`,
		saveCheckpoint: `UPDATE checkpoint SET seq = ? WHERE id = ?`,
		insertEffect:   `INSERT INTO effects (k, n) VALUES (?, ?)`,
		updateProduct:  `UPDATE products SET sold = sold + 1 WHERE id = ?`,
		further: []string{
			`SELECT balance FROM accounts WHERE id = ?`,
			`UPDATE accounts SET balance = balance + 1 WHERE id = ?`,
			`INSERT INTO history (account, note) VALUES (?, 'the balance has changed')`,
			`UPDATE accounts SET changes = changes + 1 WHERE id = ?`,
		},
		startTally: tallyMySQL,
	},
	sqliteEngine: {
		create: []string{
			`CREATE TABLE effects (id INTEGER PRIMARY KEY, k INTEGER NOT NULL, n INTEGER NOT NULL)`,
			`CREATE TABLE products (id INTEGER PRIMARY KEY, sold INTEGER NOT NULL DEFAULT 0)`,
			`CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL DEFAULT 0, changes INTEGER NOT NULL DEFAULT 0)`,
			`CREATE TABLE history (id INTEGER PRIMARY KEY, account INTEGER NOT NULL, note TEXT NOT NULL)`,
			`CREATE TABLE handled (id BLOB PRIMARY KEY, at INTEGER NOT NULL DEFAULT (unixepoch())) WITHOUT ROWID`,
			`CREATE TABLE checkpoint (id INTEGER PRIMARY KEY, seq INTEGER NOT NULL DEFAULT 0)`,
		},
		recordID:       `INSERT INTO handled (id) VALUES (unhex(?, '-')) ON CONFLICT DO NOTHING`,
		saveCheckpoint: `UPDATE checkpoint SET seq = ? WHERE id = ?`,
		insertEffect:   `INSERT INTO effects (k, n) VALUES (?, ?)`,
		updateProduct:  `UPDATE products SET sold = sold + 1 WHERE id = ?`,
		further: []string{
			`SELECT balance FROM accounts WHERE id = ?`,
			`UPDATE accounts SET balance = balance + 1 WHERE id = ?`,
			`INSERT INTO history (account, note) VALUES (?, 'the balance has changed')`,
			`UPDATE accounts SET changes = changes + 1 WHERE id = ?`,
		},
	},
}
