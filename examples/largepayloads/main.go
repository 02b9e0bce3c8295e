// Command largepayloads sends a payload that is too large for a broker by reference. The producer
// puts it into a store, and the message carries its hash. The consumer fetches it.
//
//	go run ./examples/largepayloads -dir /tmp/scans
//
// The store here is a folder. In a service it is a bucket that producer and consumer can both reach.
// Let the bucket delete a payload only after the last retry or replay that could need it.
package main

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"path/filepath"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

func main() {
	dir := flag.String("dir", "scans", "the `folder` for the database and the payloads")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *dir, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, dir string, w io.Writer) (err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	db, err := sqlite.Open(filepath.Join(dir, "scans.db"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	o, err := outbox.New(db, sqlite.New(), outbox.Config{})
	if err != nil {
		return err
	}
	if _, err := o.Migrate(ctx); err != nil {
		return err
	}

	// The producer stores a payload before it commits, so no message refers to a missing one.
	// A rollback leaves only an unused payload behind.
	store := Store{Dir: dir, Limit: 100 << 10}
	for _, size := range []int{500, 5 << 20} {
		m, err := store.Put(outbox.Message{Topic: "scans", Key: "42", Type: "scan.taken", Payload: bytes.Repeat([]byte{0xff}, size)})
		if err != nil {
			return err
		}
		if err := o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := o.Enqueue(ctx, tx, m) // a service would write its own change here too
			return err
		}); err != nil {
			return err
		}
	}

	// This function stands for the broker and the consumer. If Get fails, the message is tried again.
	consume := relay.PublisherFunc(func(_ context.Context, messages []relay.Message) []error {
		errs := make([]error, len(messages))
		for i, m := range messages {
			var payload []byte
			payload, errs[i] = store.Get(m.Message)
			if errs[i] == nil {
				_, errs[i] = fmt.Fprintf(w, "the broker has %d bytes, and the consumer reads %d\n", len(m.Payload), len(payload))
			}
		}
		return errs
	})
	r, err := relay.New(o, consume, relay.Config{UntilEmpty: true})
	if err != nil {
		return err
	}
	return r.Run(ctx)
}
