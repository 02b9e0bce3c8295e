package integration_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/mysql"
)

// TestSettleRefused adds user constraints that each refuse one message.
func TestSettleRefused(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Is("warnings", f.Inspect().Warnings, "[]")
		f.Insert(storetest.Message("referenced", ""), storetest.Message("checked", ""), storetest.Message("unique", ""))
		f.Exec(`CREATE TABLE {schema}.order_event (id BINARY(16), CONSTRAINT to_outbox FOREIGN KEY (id) REFERENCES {ready} (id))`)
		f.Exec(`INSERT INTO {schema}.order_event SELECT id FROM {ready} WHERE topic = 'referenced'`)
		f.Exec(`ALTER TABLE {done} ADD CHECK (topic <> 'checked'), ADD UNIQUE (topic)`)
		in := f.Inspect()
		f.Is("problems", in.Problems, "[]")
		f.Says(in.Warnings, "to_outbox", "order_event", "drop the foreign key")

		lease := f.Claim(1, "me")
		f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs("unique")})
		f.Insert(storetest.Message("unique", ""))
		for _, topic := range f.ReadyTopics() {
			_, err := f.Store.Settle(t.Context(), f.DB, lease, time.Hour, dialect.Settlement{Archive: true, Published: f.Refs(topic)})
			if class := mysql.New().Classify(err); !errors.Is(err, dialect.ErrConstraint) || class != dialect.Other {
				t.Errorf("%s: %v is %v", topic, err, class)
			}
		}
		f.Is("ready", f.ReadyTopics(), "[referenced checked unique]")
	})
}

func TestOnlyTheIDIsDuplicate(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		for _, prefix := range []string{"outbox", "Почта"} {
			f := unmigrated(t, with(server.DSN, "character_set_results", "latin1"))
			f.Tables.Prefix = prefix
			f.Bind()
			f.Migrate()
			for table, delay := range map[string]time.Duration{"{ready}": 0, "{parked}": time.Hour} {
				m := storetest.Message("t", "")
				m.Delay, m.Payload = delay, []byte("private")
				f.Insert(m)
				f.Is("the same id", mysql.New().Classify(f.TryInsert(m)), dialect.Duplicate)
				f.Exec(`ALTER TABLE ` + table + ` ADD UNIQUE KEY mine (payload(20))`)
				m.ID[0]++
				err := f.TryInsert(m)
				f.Is("another key", mysql.New().Classify(err), dialect.Other)
				f.Says(err, "mine")
				f.Is("shows the payload", strings.Contains(err.Error(), "private"), false)
			}
		}
	})
}
