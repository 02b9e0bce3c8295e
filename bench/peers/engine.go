package main

import (
	"database/sql"
	"errors"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
)

// engine holds what differs between databases.
type engine struct {
	dialect dialect.Dialect
	open    func(dsn string) (*sql.DB, error)
	durable string // reports whether commits survive a crash
	chores  string // selects the statements that do the server's housekeeping
	busy    string // reports whether housekeeping is still running in the background
	probes  probes

	// The remaining fields hold the SQL of the hand-written loop.
	table     []string
	now, lock string
}

// probes holds the queries for the server's counters that the measure "steady" reads.
type probes struct {
	thread   string // the system's id of the thread that serves the session
	commits  string // the number of writing transactions so far
	logBytes string // the bytes written to the log so far
}

var postgresEngine = &engine{
	dialect: postgres.New(),
	open:    postgres.Open,
	durable: `SELECT bool_and(setting <> 'off') FROM pg_settings WHERE name IN ('fsync', 'synchronous_commit', 'full_page_writes')`,
	chores:  `SELECT format('VACUUM (ANALYZE) %I', tablename) FROM pg_tables WHERE schemaname = current_schema UNION ALL SELECT 'CHECKPOINT'`,
	probes: probes{
		thread:   `SELECT pg_backend_pid()`,
		commits:  `SELECT txid_snapshot_xmax(txid_current_snapshot())`,
		logBytes: `SELECT pg_wal_lsn_diff(pg_current_wal_insert_lsn(), '0/0')::bigint`,
	},
	table: []string{
		`CREATE TABLE messages (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
			topic text NOT NULL, message_key text NOT NULL, type text NOT NULL, headers text NOT NULL,
			payload bytea NOT NULL, created_at timestamptz NOT NULL DEFAULT now(), published_at timestamptz)`,
		`CREATE INDEX ON messages (id) WHERE published_at IS NULL`,
	},
	now:  "now()",
	lock: "FOR UPDATE SKIP LOCKED",
}

var mysqlEngine = &engine{
	dialect: mysql.New(),
	open:    mysql.Open,
	durable: `SELECT @@innodb_flush_log_at_trx_commit = 1 AND (@@sync_binlog = 1 OR NOT @@log_bin)`,
	chores:  `SELECT CONCAT('ANALYZE TABLE ', table_name) FROM information_schema.tables WHERE table_schema = DATABASE()`,
	busy:    "SELECT `count` >= 500 FROM information_schema.innodb_metrics WHERE name = 'trx_rseg_history_len'",
	probes: probes{
		thread:   `SELECT thread_os_id FROM performance_schema.threads WHERE processlist_id = CONNECTION_ID()`,
		commits:  `SELECT variable_value FROM performance_schema.global_status WHERE variable_name = 'Binlog_cache_use' AND @@log_bin`,
		logBytes: `SELECT variable_value FROM performance_schema.global_status WHERE variable_name = 'Innodb_redo_log_current_lsn'`,
	},
	table: []string{`CREATE TABLE messages (id BIGINT AUTO_INCREMENT PRIMARY KEY,
		topic VARCHAR(255) NOT NULL, message_key VARCHAR(255) NOT NULL, type VARCHAR(255) NOT NULL, headers TEXT NOT NULL,
		payload LONGBLOB NOT NULL, created_at DATETIME(6) NOT NULL DEFAULT NOW(6), published_at DATETIME(6),
		KEY (published_at, id))`},
	now:  "NOW(6)",
	lock: "FOR UPDATE SKIP LOCKED",
}

var mariaDBProbes = probes{
	thread: `SELECT tid FROM information_schema.processlist WHERE id = CONNECTION_ID() AND @@thread_handling = 'one-thread-per-connection'`,
	// A transaction that writes uses two transaction ids, one at its start and one at its commit.
	commits:  `SELECT variable_value / 2 FROM information_schema.global_status WHERE variable_name = 'Innodb_max_trx_id'`,
	logBytes: `SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'Innodb_lsn_current'`,
}

var sqliteEngine = &engine{
	dialect: sqlite.New(),
	open:    sqlite.Open,
	chores:  `SELECT 'PRAGMA wal_checkpoint(TRUNCATE)'`,
	table: []string{
		`CREATE TABLE messages (id INTEGER PRIMARY KEY AUTOINCREMENT,
			topic TEXT NOT NULL, message_key TEXT NOT NULL, type TEXT NOT NULL, headers TEXT NOT NULL,
			payload BLOB NOT NULL, created_at INTEGER NOT NULL DEFAULT (unixepoch()), published_at INTEGER)`,
		`CREATE INDEX unpublished ON messages (id) WHERE published_at IS NULL`,
	},
	now: "unixepoch()",
}

func engineOf(dsn string) (*engine, error) {
	switch scheme, _, _ := strings.Cut(dsn, ":"); scheme {
	case "postgres", "postgresql":
		return postgresEngine, nil
	case "mysql":
		return mysqlEngine, nil
	case "sqlite":
		return sqliteEngine, nil
	}
	return nil, errors.New("-dsn names no engine: give postgres://…, mysql://… or sqlite:DIRECTORY")
}
