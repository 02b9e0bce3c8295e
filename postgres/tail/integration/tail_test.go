package integration_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres/tail"
	"github.com/outbox-suite/outbox/relay"
)

// TestWakesAtCommits checks which commits cause a wake-up. The stream is in commit order, so an unwanted wake-up is
// counted before the next wanted one arrives.
func TestWakesAtCommits(t *testing.T) {
	onEach(t, func(f *fixture) {
		r := f.start(f.db, tail.Config{}, nil)
		r.streaming(1)
		before := r.woken()

		f.exec(`CREATE TABLE {schema}.other (id int)`)
		f.exec(`INSERT INTO {schema}.other VALUES (1)`)
		undone, err := f.db.BeginTx(f.Context(), nil)
		f.ok(err)
		_, err = f.box.Enqueue(f.Context(), undone, message("undone"))
		f.ok(err)
		f.ok(undone.Rollback())
		later := message("later")
		later.Delay = time.Hour
		f.enqueue(later)
		f.enqueue(message("a"), message("b"), message(""))
		await.True(f, "a wake-up by a commit of several messages", func() bool { return r.woken() > before })

		// A plain insert, then the changes of a settle.
		f.exec(`INSERT INTO {ready} (lane, id, topic, type) VALUES (0, $1, 'orders', 'made')`, uuid.New())
		await.True(f, "a wake-up by a plain insert", func() bool { return r.woken() > before+1 })
		f.exec(`DELETE FROM {ready}`)
		f.exec(`UPDATE {lane} SET epoch = epoch + 1`)
		f.enqueue(message("c"))
		await.True(f, "a wake-up after a delete", func() bool { return r.woken() > before+2 })
		if n := r.woken() - before; n != 3 {
			f.Errorf("got %d wake-ups, want one for each of 3 commits that enqueued", n)
		}
	})
}

// TestWakesOnceMore covers the moment when a commit is logged but not yet visible.
func TestWakesOnceMore(t *testing.T) {
	onEach(t, func(f *fixture) {
		r := f.start(f.db, tail.Config{}, func() {})
		r.streaming(1)
		before := r.woken()
		f.enqueue(message("a"))
		await.True(f, "a second wake-up", func() bool { return r.woken() == before+2 })
	})
}

// TestRelayIsWoken publishes with a relay that polls once an hour.
func TestRelayIsWoken(t *testing.T) {
	onEach(t, func(f *fixture) {
		published := make(chan string, 10)
		var settled atomic.Int64
		r, err := relay.New(f.box, relay.PublisherFunc(func(_ context.Context, messages []relay.Message) []error {
			for _, m := range messages {
				published <- m.Key
			}
			return make([]error, len(messages))
		}), relay.Config{PollMin: time.Hour, PollMax: time.Hour, Lease: time.Hour, Observer: relay.ObserverFunc(func(e relay.Event) {
			if e, ok := e.(relay.Settled); ok {
				settled.Add(int64(e.Published))
			}
		})})
		f.ok(err)
		f.enqueue(message("before")) // found at the relay's start
		ctx, stop := context.WithCancel(f.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() {
			if err := r.Run(ctx); err != nil {
				t.Error(err)
			}
		})
		is := func(want string) {
			f.Helper()
			select {
			case got := <-published:
				if got != want {
					f.Errorf("published %q, want %q", got, want)
				}
			case <-time.After(await.Patience):
				f.Fatalf("%q was not published within %v", want, await.Patience)
			}
		}
		is("before")
		await.True(f, "an idle relay", func() bool { return settled.Load() == 1 })
		f.enqueue(message("unseen")) // no stream runs yet; the first stream's wake-up finds this message
		// A commit is logged before it is visible. This lock delays each wake-up until the commit has returned.
		var committing sync.Mutex
		tailing := f.start(f.db, tail.Config{}, func() {
			committing.Lock()
			defer committing.Unlock()
			r.Wake()
		})
		enqueue := func(key string) {
			committing.Lock()
			defer committing.Unlock()
			f.enqueue(message(key))
		}
		is("unseen")
		tailing.streaming(1)
		for i := range 5 {
			key := fmt.Sprint("key-", i)
			await.True(f, "an idle relay", func() bool { return settled.Load() == int64(i+2) })
			enqueue(key)
			is(key)
		}
	})
}

// TestStreamIsBegunAgain breaks the stream in every way and expects a new one.
func TestStreamIsBegunAgain(t *testing.T) {
	onEach(t, func(f *fixture) {
		way, db := f.proxied()
		r := f.start(db, tail.Config{Every: 100 * time.Millisecond, RetryMin: 5 * time.Millisecond, RetryMax: 50 * time.Millisecond}, nil)

		again := func(end func(slot string)) {
			f.Helper()
			n, slot := r.latest()
			end(slot)
			if next := r.streaming(n + 1); next == slot {
				f.Errorf("the new stream reuses the slot %s, want a new slot", slot)
			}
			f.gone(slot)
			r.wakesAgain()
			f.exec(`DELETE FROM {ready}`)
		}
		again(func(slot string) { // as an operator or a failover would end it
			await.True(f, "the stream to fail with 57P01", func() bool {
				f.exec(`SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1`, slot)
				_, slot = r.latest()
				return r.hasLost("57P01")
			})
		})
		again(func(string) { way.Cut() })
		again(func(string) { // the network drops the stream silently
			way.Silence(true)
			r.lost("the server was silent for")
			way.Silence(false)
			way.Cut() // ends attempts that hang
		})
		again(func(string) { // by removing what the stream needs
			f.exec("DROP PUBLICATION " + f.publication())
			r.lost("does not exist: run as the owner of the table")
			f.ok(tail.Publish(f.Context(), f.db, f.tables))
		})

		last := seen[tail.Streaming](r)
		r.stop()
		f.gone(last[len(last)-1].Slot)
	})
}

// TestKilledBeforeTheStream checks that no slot remains if the tail dies while slot creation
// waits for a writer.
func TestKilledBeforeTheStream(t *testing.T) {
	onEach(t, func(f *fixture) {
		if f.holds(`SELECT current_setting('server_version_num')::int < 140000`) {
			f.Skip("the server cannot notice that its client has gone")
		}
		way, db := f.proxied()
		writer := f.openWriter()
		defer writer.Rollback()
		f.start(db, tail.Config{Every: 100 * time.Millisecond}, nil)
		var slot string
		await.True(f, "a slot that is being made", func() bool {
			err := f.db.QueryRowContext(f.Context(), `SELECT s.slot_name FROM pg_replication_slots AS s JOIN pg_stat_activity AS a ON a.pid = s.active_pid
				WHERE s.database = current_database() AND s.slot_name LIKE 'outbox_tail_%' AND a.wait_event_type = 'Lock'`).Scan(&slot)
			return err == nil
		})
		way.Refuse(true) // so that no cancel request arrives
		way.Cut()
		f.gone(slot)
	})
}

// TestServerGoesAway stops, kills and starts the server.
func TestServerGoesAway(t *testing.T) {
	onEach(t, func(f *fixture) {
		if !f.server.CanRestart() {
			f.Skip("the test stops the server, so it needs one in a container")
		}
		r := f.start(f.db, tail.Config{RetryMin: 10 * time.Millisecond, RetryMax: 100 * time.Millisecond}, nil)
		for n, end := range []func(context.Context) error{f.server.Stop, f.server.Kill} {
			slot := r.streaming(n + 1)
			f.ok(end(f.Context()))
			f.ok(f.server.Start(f.Context()))
			r.streaming(n + 2)
			f.gone(slot)
			r.wakesAgain()
		}
	})
}

// TestSlotIsTakenAway makes a slot retain too much log, so that the server ends its stalled
// stream.
func TestSlotIsTakenAway(t *testing.T) {
	onEach(t, func(f *fixture) {
		if !f.server.CanRestart() {
			f.Skip("the test changes global settings, so it needs a server in a container")
		}
		stalled := make(chan struct{})
		goOn := sync.OnceFunc(func() { close(stalled) })
		defer goOn()
		var r *running
		ready := make(chan struct{})
		// Each stream starts with one wake-up. All further wake-ups come from commits.
		stalls := func() bool { return r.woken() > len(seen[tail.Streaming](r)) }
		wake := func() {
			<-ready
			if stalls() {
				<-stalled
			}
		}
		r = f.start(f.db, tail.Config{Every: 50 * time.Millisecond, RetryMin: 10 * time.Millisecond}, wake)
		close(ready)
		r.streaming(1)
		f.exec(`ALTER SYSTEM SET max_slot_wal_keep_size = '1MB'`)
		f.Cleanup(func() {
			for _, statement := range []string{`ALTER SYSTEM RESET max_slot_wal_keep_size`, `SELECT pg_reload_conf()`} {
				if _, err := f.db.ExecContext(context.Background(), statement); err != nil {
					f.Error(err)
				}
			}
		})
		f.exec(`SELECT pg_reload_conf()`)
		await.True(f, "a stream that stalls", func() bool { f.enqueue(message("a")); return stalls() })
		n, slot := r.latest()
		for range 4 { // segments of 16 MB
			f.exec(`SELECT pg_logical_emit_message(false, 'outbox', 'filler')`)
			f.exec(`SELECT pg_switch_wal()`)
		}
		await.True(f, "a report of how far the stream is behind", func() bool {
			w := seen[tail.Watched](r)
			return len(w) > 0 && w[len(w)-1].Behind > 32<<20 && w[len(w)-1].Retained > 32<<20
		})
		f.exec(`CHECKPOINT`)
		f.gone(slot)
		goOn()
		r.streaming(n + 1)
		if len(seen[tail.Lost](r)) < n {
			f.Error("got no Lost event for a stream that the server ended")
		}
		r.wakesAgain()
	})
}

// TestLogIsReleased checks that the slot advances while only other tables change.
func TestLogIsReleased(t *testing.T) {
	onEach(t, func(f *fixture) {
		r := f.start(f.db, tail.Config{Every: 300 * time.Millisecond}, nil)
		f.exec(`CREATE TABLE {schema}.other (filler text)`)
		var slot, end string
		await.True(f, "the slot to let go of the log", func() bool {
			if _, latest := r.latest(); latest != slot {
				slot = latest
				f.exec(`INSERT INTO {schema}.other SELECT repeat('x', 1000) FROM generate_series(1, 1000)`)
				f.ok(f.db.QueryRowContext(f.Context(), `SELECT pg_current_wal_lsn()::text`).Scan(&end))
			}
			return f.holds(`SELECT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1 AND confirmed_flush_lsn >= $2::text::pg_lsn AND temporary)`, slot, end)
		})
		var first int
		await.True(f, "a report on the slot", func() bool {
			first = slices.IndexFunc(seen[tail.Watched](r), func(w tail.Watched) bool { return w.Slot == slot })
			return first >= 0
		})
		status := "reserved"
		if strings.HasPrefix(f.server.Version, "12.") {
			status = ""
		}
		if w := seen[tail.Watched](r)[first]; w.Behind < 0 || w.Retained <= 0 || w.Status != status {
			f.Errorf("slot %s: got %+v, want retained bytes and status %q", slot, w, status)
		}
	})
}

// TestPollingGoesOn publishes with a relay whose tail cannot read the log.
func TestPollingGoesOn(t *testing.T) {
	onEach(t, func(f *fixture) {
		f.exec("DROP PUBLICATION " + f.publication())
		published := make(chan struct{}, 1)
		r, err := relay.New(f.box, relay.PublisherFunc(func(_ context.Context, messages []relay.Message) []error {
			published <- struct{}{}
			return make([]error, len(messages))
		}), relay.Config{PollMax: 50 * time.Millisecond})
		f.ok(err)
		ctx, stop := context.WithCancel(f.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { _ = r.Run(ctx) })
		f.start(f.db, tail.Config{}, r.Wake).lost("does not exist")
		for range 3 {
			f.enqueue(message("a"))
			select {
			case <-published:
			case <-time.After(await.Patience):
				f.Fatal("polling did not find the message")
			}
		}
	})
}

func TestCheck(t *testing.T) {
	onEach(t, func(f *fixture) {
		// finds runs Check as the user and expects its error to contain all the texts.
		finds := func(user string, texts ...string) {
			f.Helper()
			dsn := f.server.DSN
			if user != "" {
				dsn = dsns.WithUser(dsn, user, "secret")
			}
			checked, err := tail.New(f.open(dsn), f.tables, func() {}, tail.Config{})
			f.ok(err)
			err = checked.Check(f.Context())
			if len(texts) == 0 {
				f.ok(err)
				return
			}
			for _, text := range texts {
				if err == nil || !strings.Contains(err.Error(), text) {
					f.Errorf("Check returned %v, want it to say %q", err, text)
				}
			}
		}
		user := "tail_" + storetest.Random()
		f.exec("CREATE USER " + user + " PASSWORD 'secret'")
		f.Cleanup(func() {
			if _, err := f.db.ExecContext(context.Background(), "DROP OWNED BY "+user+"; DROP USER "+user); err != nil {
				f.Error(err)
			}
		})
		f.exec("GRANT USAGE ON SCHEMA {schema} TO " + user)

		finds("")
		finds(user, "ALTER ROLE ... REPLICATION")
		f.exec("ALTER USER " + user + " REPLICATION")
		finds(user) // REPLICATION suffices: the tail reads no table

		named := "CREATE PUBLICATION " + f.publication() + " FOR TABLE " + f.sql("{ready}")
		f.exec("DROP PUBLICATION " + f.publication())
		finds("", "does not exist: run as the owner of the table: "+named)
		if err := tail.Publish(f.Context(), f.open(dsns.WithUser(f.server.DSN, user, "secret")), f.tables); err == nil || !strings.Contains(err.Error(), "run as the owner of the table: "+named) {
			f.Errorf("Publish without the privilege returned %v, want an error that shows the statement to run by hand", err)
		}
		f.exec("CREATE PUBLICATION " + f.publication() + " FOR TABLE {parked}")
		finds("", "leaves out inserts into the outbox: drop it and run as the owner")
		f.exec("ALTER PUBLICATION " + f.publication() + " SET TABLE {ready}")
		finds("")
		f.exec("ALTER PUBLICATION " + f.publication() + " SET (publish = 'delete')")
		finds("", "leaves out inserts into the outbox")
		f.exec("DROP PUBLICATION " + f.publication())

		// Several processes may call Publish at once.
		var starting sync.WaitGroup
		for range 4 {
			starting.Go(func() {
				if err := tail.Publish(f.Context(), f.db, f.tables); err != nil {
					t.Error(err)
				}
			})
		}
		starting.Wait()
		finds("")
	})
}

func TestSlotWaitsPastLockTimeout(t *testing.T) {
	onEach(t, func(f *fixture) {
		writer := f.openWriter()
		defer writer.Rollback()
		r := f.start(f.open(dsns.With(f.server.DSN, "lock_timeout", "50")), tail.Config{}, nil)
		await.True(f, "a long wait, or a failure", func() bool {
			return len(seen[tail.Lost](r)) > 0 || f.holds(`SELECT EXISTS (SELECT FROM pg_stat_activity
				WHERE application_name = 'outbox tail' AND wait_event_type = 'Lock' AND backend_start < now() - interval '300ms')`)
		})
		f.ok(writer.Rollback())
		r.streaming(1)
		if lost := seen[tail.Lost](r); len(lost) > 0 {
			f.Error(lost[0].Err)
		}
	})
}
