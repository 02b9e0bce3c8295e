package baseline

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

func mysql(mariaDB bool) *Baseline {
	b := &Baseline{
		Name: "mysql",
		Create: []string{
			"CREATE TABLE {loop} (" +
				"id BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY, message_id BINARY(16) NOT NULL UNIQUE, " +
				"topic VARCHAR(255) NOT NULL, `key` VARCHAR(512), type VARCHAR(255) NOT NULL, content_type VARCHAR(255) NOT NULL, " +
				"headers TEXT NOT NULL, payload LONGBLOB, " +
				"created_at DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6), published_at DATETIME(6), " +
				"KEY (published_at, id)) ENGINE = InnoDB",
			"CREATE TABLE {business} (" +
				"id BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY, account BIGINT NOT NULL, amount BIGINT NOT NULL, " +
				"created_at DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6)) ENGINE = InnoDB",
		},
		Business: "INSERT INTO {business} (account, amount) VALUES (?, ?)",
		Insert: func(n int) string {
			return "INSERT INTO {loop} (message_id, topic, `key`, type, content_type, headers, payload) VALUES " + placeholders(n, 7, question)
		},
		MessageID: func(id [16]byte) any { return id[:] },
		Select: func(limit int) string {
			return fmt.Sprintf("SELECT id, message_id, topic, `key`, type, content_type, headers, payload, created_at "+
				"FROM {loop} WHERE published_at IS NULL ORDER BY id LIMIT %d FOR UPDATE SKIP LOCKED", limit)
		},
		Update: amongIDs("UPDATE {loop} SET published_at = NOW(6) WHERE id IN ("),
		Delete: amongIDs("DELETE FROM {loop} WHERE id IN ("),
		Settings: []Setting{
			{Name: "innodb_flush_log_at_trx_commit", Query: "SELECT @@innodb_flush_log_at_trx_commit", Durable: []string{"1", "3"}},
			{Name: "log_bin", Query: "SELECT @@log_bin"},
			{Name: "sync_binlog", Query: "SELECT IF(@@log_bin, @@sync_binlog, 'off')", Durable: []string{"1", "off"}},
			{Name: "innodb_doublewrite", Query: "SELECT @@innodb_doublewrite"},
			{Name: "innodb_flush_method", Query: "SELECT @@innodb_flush_method"},
			{Name: "innodb_buffer_pool_size", Query: "SELECT @@innodb_buffer_pool_size"},
			{Name: "transaction_isolation", Query: "SELECT @@transaction_isolation"},
		},
		Tidy: func(ctx context.Context, db *sql.DB, tables []string) error {
			for _, t := range tables {
				if err := scanned(ctx, db, "ANALYZE TABLE "+t); err != nil {
					return err
				}
			}
			return mysqlPurged(ctx, db, mariaDB)
		},
		// MySQL's counter includes a log block each time the block is rewritten, so prefer the log's position.
		LogBytes: func(ctx context.Context, db *sql.DB) (int64, error) {
			n, err := mysqlStatus(ctx, db, "Innodb_redo_log_current_lsn")
			if errors.Is(err, sql.ErrNoRows) { // MariaDB, or MySQL before 8.0.30
				return mysqlStatus(ctx, db, "Innodb_os_log_written")
			}
			return n, err
		},
		Commits: func(ctx context.Context, db *sql.DB) (int64, error) {
			n, err := mysqlStatus(ctx, db, "Binlog_cache_use")
			if err == nil && n == 0 {
				err = errors.New("MySQL counts them only with a binary log")
			}
			return n, err
		},
		Thread: "SELECT thread_os_id FROM performance_schema.threads WHERE processlist_id = CONNECTION_ID()",
		// This is the server's own count, which covers all tables.
		Locked: func(ctx context.Context, db *sql.DB, _ []string) (n int64, err error) {
			err = db.QueryRowContext(ctx, "SELECT COALESCE(SUM(trx_rows_locked), 0) FROM information_schema.innodb_trx").Scan(&n)
			return n, err
		},
		Snapshot: []string{"START TRANSACTION WITH CONSISTENT SNAPSHOT", "SELECT COUNT(*) FROM {business}"},
	}
	if mariaDB {
		b.Name = "mariadb"
		b.Settings[len(b.Settings)-1].Query = "SELECT @@tx_isolation"
		b.Thread = "SELECT tid FROM information_schema.processlist WHERE id = CONNECTION_ID() AND @@thread_handling = 'one-thread-per-connection'"
		// A transaction that writes uses two transaction ids, one at its start and one at its commit.
		b.Commits = func(ctx context.Context, db *sql.DB) (int64, error) {
			n, err := mysqlStatus(ctx, db, "Innodb_max_trx_id")
			return n / 2, err
		}
	}
	return b
}

// mysqlStatus returns one of the server's counters.
func mysqlStatus(ctx context.Context, db *sql.DB, name string) (n int64, err error) {
	err = db.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE '"+name+"'").Scan(&name, &n)
	return n, err
}

// mysqlPurged waits a while for InnoDB's purge, which would compete with the next transactions.
func mysqlPurged(ctx context.Context, db *sql.DB, mariaDB bool) error {
	const patience, few = 20 * time.Second, 500
	query := "SELECT `COUNT` FROM information_schema.INNODB_METRICS WHERE NAME = 'trx_rseg_history_len'"
	if mariaDB {
		query = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'Innodb_history_list_length'"
	}
	for began := time.Now(); ; {
		var length int64
		if err := db.QueryRowContext(ctx, query).Scan(&length); err != nil {
			return err
		}
		if length < few || time.Since(began) > patience {
			return nil
		}
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			return ctx.Err()
		}
	}
}
