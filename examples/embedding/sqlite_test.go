package embedding

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"reflect"
	"testing"

	glebarez "github.com/glebarez/sqlite"
	"gorm.io/gorm"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/sqlite"
)

// This binary has two drivers that register as "sqlite". Each must work.
func TestOtherSQLiteDriver(t *testing.T) {
	dsn := filepath.Join(t.TempDir(), "shop.db") + "?_pragma=journal_mode(WAL)&_pragma=busy_timeout(60000)&_txlock=immediate"
	box := verifyGORM(t, database{dialect: sqlite.New()}, glebarez.Open(dsn), &gorm.Config{})
	if got := reflect.TypeOf(box.DB().Driver()).Elem().PkgPath(); got != "github.com/glebarez/go-sqlite" {
		t.Errorf("the name sqlite belongs to %s, want glebarez's driver", got)
	}
	for _, box := range []*outbox.Outbox{box, outboxtest.New(t, outbox.Config{})} {
		m := placed(2)
		m.ID[0] = 1
		err := box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := box.Enqueue(ctx, tx, m, m)
			return err
		})
		if !errors.Is(err, outbox.ErrDuplicateID) {
			t.Errorf("got %v, want ErrDuplicateID", err)
		}

		for key, payload := range map[string][]byte{"nil": nil, "empty": {}, "large": make([]byte, 5000)} {
			m.Key, m.Payload, m.ContentType = key, payload, awkward.ContentType
			check(t, box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
				_, err := box.Enqueue(ctx, tx, m)
				return err
			}))
			if got := drain(t, box); len(got) != 1 || !reflect.DeepEqual(got[0].Payload, payload) {
				t.Errorf("the %s payload did not arrive unchanged", key)
			}
		}
	}
}
