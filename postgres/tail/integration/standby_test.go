package integration_test

import (
	"database/sql"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/pgcluster"
	"github.com/outbox-suite/outbox/postgres/tail"
)

// standbys sets synchronous_standby_names and waits until a session sees it.
func (f *fixture) standbys(names string) {
	f.Helper()
	f.exec("ALTER SYSTEM SET synchronous_standby_names = '" + names + "'")
	f.exec("SELECT pg_reload_conf()")
	await.True(f, "the reload", func() bool { return f.holds("SELECT current_setting('synchronous_standby_names') = $1", names) })
}

func TestNeverASynchronousStandby(t *testing.T) {
	f := newFixture(t, &containers.Server{DSN: pgcluster.Primary(t)})
	defer f.standbys("")
	checked, err := tail.New(f.db, f.tables, func() {}, tail.Config{})
	f.ok(err)
	for names, want := range map[string]error{
		`*`: tail.ErrSynchronous, `ANY 1 (a,*)`: tail.ErrSynchronous, `a, "*"`: tail.ErrSynchronous, `2 (a, "Outbox Tail")`: tail.ErrSynchronous,
		`outbox, tail`: nil, `"a*", "b""*"`: nil,
	} {
		f.standbys(names)
		if err := checked.Check(t.Context()); !errors.Is(err, want) {
			t.Errorf("%s: Check returned %v, want %v", names, err, want)
		}
	}

	// Change the setting while a tail runs, and then change it back.
	f.standbys("")
	r := f.start(f.db, tail.Config{Every: 200 * time.Millisecond, RetryMin: 10 * time.Millisecond, RetryMax: 50 * time.Millisecond}, nil)
	slot := r.streaming(1)
	f.standbys("*")
	r.lost("synchronous_standby_names is '*'")
	f.gone(slot)
	f.standbys("")
	slot = r.streaming(2)
	r.stop()
	f.gone(slot)

	// A stall of the machine can end the stream before its first report, so retry until a stream reports.
	await.True(f, "a report from a tail that has not noticed the setting", f.confirmsNothing)
}

// confirmsNothing starts a tail that cannot notice the setting, because its pool is busy. It
// reports whether the stream lasted until a report.
func (f *fixture) confirmsNothing() (reported bool) {
	f.standbys("")
	db := f.open(f.server.DSN)
	db.SetMaxOpenConns(1)
	var busy *sql.Conn
	taken := make(chan error, 1)
	// The first wake-up comes before the tail's first check.
	r := f.start(db, tail.Config{Every: 500 * time.Millisecond}, sync.OnceFunc(func() {
		var err error
		busy, err = db.Conn(f.Context())
		taken <- err
	}))
	defer f.gone(r.streaming(1))
	defer r.stop()
	f.ok(<-taken)
	f.Cleanup(func() { _ = busy.Close() })
	f.standbys("*")
	await.True(f, "a report", func() bool {
		reported = f.holds("SELECT EXISTS (SELECT FROM pg_stat_replication WHERE write_lsn IS NOT NULL)")
		return reported || len(seen[tail.Lost](r)) > 0
	})
	if f.holds("SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state <> 'async' OR flush_lsn IS NOT NULL)") {
		f.Error("the server counts the tail as a synchronous standby")
	}
	return reported
}

// TestUnwatchedStreamEnds checks that the tail drops a slot that it cannot advance.
func TestUnwatchedStreamEnds(t *testing.T) {
	onEach(t, func(f *fixture) {
		db := f.open(f.server.DSN)
		r := f.start(db, tail.Config{Every: 200 * time.Millisecond}, nil)
		slot := r.streaming(1)
		f.ok(db.Close())
		f.gone(slot)
	})
}
