package debezium

import (
	"context"
	"database/sql"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// A position is a place in the database's log, as the connector's offset shows it.
type position struct {
	File     string
	Pos, LSN int64
	Snapshot any
}

func (p position) reached(q position) bool {
	return p.File > q.File || p.File == q.File && p.Pos >= q.Pos && p.LSN >= q.LSN
}

// An engine holds what differs between the databases.
type engine struct {
	name, title string
	dialect     func() dialect.Dialect
	open        func(dsn string) (*sql.DB, error)
	// drop removes the database and the connector's user.
	drop []string
	// end returns the end of the database's log.
	end func(*shop) position
	// passed reports whether the connector no longer needs the log before a position.
	passed func(*shop, position) bool
	// forget removes what a deleted connector leaves behind.
	forget func(*shop)
}

var engines = []engine{
	{
		name: "postgres", title: "PostgreSQL", dialect: postgres.New, open: postgres.Open,
		drop: []string{
			"SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = 'shop'",
			"DROP DATABASE IF EXISTS shop", "DROP ROLE IF EXISTS debezium",
		},
		end: func(s *shop) (p position) {
			ok(s.t, s.db.QueryRowContext(s.t.Context(), s.page.says("SELECT pg_current_wal_insert_lsn() - '0/0'")).Scan(&p.LSN))
			return p
		},
		passed: func(s *shop, p position) bool {
			return int64(s.count(s.rename("SELECT confirmed_flush_lsn - '0/0' FROM pg_replication_slots WHERE slot_name = 'outbox_debezium'"))) >= p.LSN
		},
		forget: func(s *shop) { s.insist(s.db, s.page.says("SELECT pg_drop_replication_slot('outbox_debezium')")) },
	},
	{
		name: "mysql", title: "MySQL", dialect: mysql.New, open: mysql.Open,
		drop: []string{"DROP DATABASE IF EXISTS shop", "DROP USER IF EXISTS debezium"},
		end: func(s *shop) (p position) {
			query := "SHOW BINARY LOG STATUS"
			if strings.HasPrefix(s.version, "8.0") {
				query = "SHOW MASTER STATUS"
			}
			ok(s.t, s.db.QueryRowContext(s.t.Context(), s.page.says(query)).Scan(&p.File, &p.Pos, new(any), new(any), new(any)))
			return p
		},
		passed: (*shop).stored,
		forget: func(s *shop) {
			topic := s.page.says("outbox.schema")
			ok(s.t, kafkatest.DeleteTopic(s.t.Context(), s.kafka, topic))
			await.True(s.t, "the topic's end", func() bool {
				_, err := kafkatest.Partitions(context.Background(), s.kafka, topic)
				return err != nil
			})
		},
	},
}
