package receive_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/router"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// open returns a migrated outbox with a pool of its own.
func (f *fixture) open(path, prefix string) *outbox.Outbox {
	f.t.Helper()
	db, err := sqlite.Open(path)
	f.must(err)
	f.t.Cleanup(func() { f.must(db.Close()) })
	o, err := outbox.New(db, sqlite.New(), outbox.Config{Prefix: prefix})
	f.must(err)
	_, err = o.Migrate(f.t.Context())
	f.must(err)
	return o
}

func TestRelayCannotPublishIntoItsOwnOutbox(t *testing.T) {
	for _, test := range []struct {
		name, file, prefix string // of the receiver's outbox, unless it is the relay's value
		refusal            error
	}{
		{"SameValue", "", "", outbox.ErrInvalid},
		{"OtherPool", "a.db", "outbox", outbox.ErrInvalid},
		{"OtherCase", "a.db", "OUTBOX", outbox.ErrInvalid},
		{"NoID", "a.db", "outbox", outbox.ErrNotReady},
		{"OtherPrefix", "a.db", "billing", nil},
		{"OtherFile", "b.db", "outbox", nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			f, dir := &fixture{t: t}, t.TempDir()
			own := f.open(filepath.Join(dir, "a.db"), "outbox")
			if f.o = own; test.file != "" {
				f.o = f.open(filepath.Join(dir, test.file), test.prefix)
			}
			if test.name == "NoID" {
				f.exec("UPDATE outbox_meta SET outbox_id = NULL")
			}
			receiver, err := receive.New(f.o, receive.Config{Logger: slog.New(slog.DiscardHandler)})
			f.must(err)
			defer receiver.Close()
			routed, err := router.New(router.Route{Pattern: "t", Publisher: receiver})
			f.must(err)
			f.must(own.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
				_, err := own.Enqueue(ctx, tx, outbox.Message{Topic: "t", Key: "k", Type: "t", Payload: []byte("1")})
				return err
			}))

			results := make(chan error, 1)
			r, err := relay.New(own, relay.PublisherFunc(func(ctx context.Context, messages []relay.Message) []error {
				errs := routed.Publish(ctx, messages)
				select {
				case results <- errors.Join(errs...):
				case <-ctx.Done():
				}
				return errs
			}), relay.Config{})
			f.must(err)
			ctx, stop := context.WithCancel(t.Context())
			var run sync.WaitGroup
			run.Go(func() {
				if err := r.Run(ctx); err != nil {
					t.Error(err)
				}
			})
			err = <-results
			stop()
			run.Wait()
			if !errors.Is(err, test.refusal) || err != nil && !relay.IsUnavailable(err) {
				t.Errorf("Publish = %v, want %v, and any error as unavailable", err, test.refusal)
			}
			if _, err := receiver.Probe(relay.NewContext(t.Context(), r)); !errors.Is(err, test.refusal) {
				t.Errorf("Probe = %v, want %v", err, test.refusal)
			}
			f.wantSteps(1)
		})
	}
}
