package move_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/move"
	"github.com/outbox-suite/outbox/sqlite"
)

// Run carries waiting messages to another database, here with more lanes. The engines may
// differ too. Afterwards the source refuses new messages.
func ExampleRun() {
	must := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "move")
	must(err)
	defer func() { _ = os.RemoveAll(dir) }()
	open := func(file string, lanes int) *outbox.Outbox {
		db, err := sqlite.Open(filepath.Join(dir, file))
		must(err)
		o, err := outbox.New(db, sqlite.New(), outbox.Config{Lanes: lanes})
		must(err)
		return o
	}
	from, to := open("old.db", 4), open("new.db", 8)
	defer from.DB().Close()
	defer to.DB().Close()
	_, err = from.Migrate(ctx)
	must(err)
	enqueue := func(ctx context.Context, tx *sql.Tx) error {
		_, err := from.Enqueue(ctx, tx, outbox.Message{Topic: "orders", Key: "order-42", Type: "order.placed"})
		return err
	}
	must(from.InTx(ctx, nil, enqueue))

	report, err := move.Run(ctx, from, to, move.Config{})
	must(err)
	fmt.Println("ready messages moved:", report.Ready)
	fmt.Println("the source has moved:", errors.Is(from.InTx(ctx, nil, enqueue), outbox.ErrMoved))
	// Output:
	// ready messages moved: 1
	// the source has moved: true
}
