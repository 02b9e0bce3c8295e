package main

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

// rotating is a database user whose password is in a file.
type rotating struct {
	t               *testing.T
	admin           *sql.DB
	postgres        bool
	user, file, dsn string
}

func newRotating(t *testing.T, server *containers.Server, user string) *rotating {
	t.Helper()
	d, admin, err := database.Reopen(server.DSN)
	if err != nil {
		t.Fatal(err)
	}
	r := &rotating{t: t, admin: admin, postgres: d.Name() == "postgres", user: user, file: filepath.Join(t.TempDir(), "password")}
	u := serverURL(t, server)
	if r.postgres {
		r.exec("CREATE USER " + user + " SUPERUSER")
	} else {
		r.exec("CREATE USER " + user)
		r.exec("GRANT ALL ON `" + u.Path[1:] + "`.* TO " + user)
	}
	t.Cleanup(func() {
		if r.postgres {
			r.exec("DROP OWNED BY " + user)
		}
		r.exec("DROP USER " + user)
		_ = admin.Close()
	})
	q := u.Query()
	q.Set("password_file", r.file)
	u.User, u.RawQuery = url.User(user), q.Encode()
	r.dsn = u.String()
	r.save("hunter2 wrong")
	r.alter(0)
	if _, db, err := database.Reopen(r.dsn); err != nil {
		t.Fatal(err)
	} else if accepted := db.PingContext(t.Context()) == nil; db.Close() == nil && accepted {
		t.Skip("the server accepts any password")
	}
	r.save(r.password(0))
	return r
}

func (r *rotating) exec(statement string) {
	r.t.Helper()
	if _, err := r.admin.ExecContext(context.Background(), statement); err != nil {
		r.t.Fatal(err)
	}
}

func (*rotating) password(n int) string { return fmt.Sprintf(`hunter2 @:/?#&=%%41"ä-%d`, n) }

func (r *rotating) alter(n int) {
	r.t.Helper()
	if r.postgres {
		r.exec("ALTER USER " + r.user + " PASSWORD '" + r.password(n) + "'")
	} else {
		r.exec("ALTER USER " + r.user + " IDENTIFIED BY '" + r.password(n) + "'")
	}
}

func (r *rotating) save(password string) {
	r.t.Helper()
	cmdtest.WriteFile(r.t, r.file, "\ufeff"+password+"\r\n")
}

// kill ends the user's sessions. On PostgreSQL, the argument only is an SQL condition that selects among them.
func (r *rotating) kill(only string) {
	r.t.Helper()
	if r.postgres {
		r.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '" + r.user + "' AND " + cmp.Or(only, "true"))
		return
	}
	// MySQL's information_schema.processlist fails while a statement has a binary id.
	rows, err := r.admin.QueryContext(r.t.Context(), "SHOW PROCESSLIST")
	if err != nil {
		r.t.Fatal(err)
	}
	defer func() { _ = rows.Close() }()
	var id, user string
	into := []any{&id, &user}
	for columns, _ := rows.Columns(); len(into) < len(columns); {
		into = append(into, new(any))
	}
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			r.t.Fatal(err)
		}
		if user == r.user {
			_, _ = r.admin.ExecContext(r.t.Context(), "KILL "+id) // it may have ended
		}
	}
	if err := rows.Err(); err != nil {
		r.t.Fatal(err)
	}
}

// produce enqueues until stop is called. stop returns the committed ids, and latest returns the newest id so far.
func produce(t *testing.T, dsn, prefix string) (latest func() string, stop func() []string) {
	t.Helper()
	d, db, err := database.Reopen(dsn)
	if err != nil {
		t.Fatal(err)
	}
	box, err := outbox.New(db, d, outbox.Config{Prefix: prefix})
	if err != nil {
		t.Fatal(err)
	}
	var (
		last    atomic.Value
		ids     []string
		mu      sync.Mutex
		running sync.WaitGroup
	)
	last.Store("")
	ctx, cancel := context.WithCancel(t.Context())
	for i := range 2 {
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				id, err := commitOne(ctx, box, fmt.Sprint("k", i))
				if err == nil {
					mu.Lock()
					ids = append(ids, id)
					mu.Unlock()
					last.Store(id)
				} else if strings.Contains(err.Error(), "hunter2") {
					t.Errorf("the error shows the password: %v", err)
				}
			}
		})
	}
	stop = func() []string {
		cancel()
		running.Wait()
		_ = db.Close()
		return ids
	}
	t.Cleanup(func() { stop() })
	return func() string { return fmt.Sprint(last.Load()) }, stop
}

func commitOne(ctx context.Context, box *outbox.Outbox, key string) (string, error) {
	tx, err := box.DB().BeginTx(ctx, nil)
	if err != nil {
		return "", err
	}
	defer func() { _ = tx.Rollback() }()
	id, err := box.Enqueue(ctx, tx, outbox.Message{Topic: "orders", Key: key, Type: "made", Payload: []byte("{}")})
	if err != nil {
		return "", err
	}
	return id[0].String(), tx.Commit()
}

// TestRotationUnderLoad changes the password three times while producers and a relay run.
func TestRotationUnderLoad(t *testing.T) {
	for _, name := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			for _, server := range optin.Servers(t, name) {
				t.Run(server.Version, func(t *testing.T) { rotateUnderLoad(t, server, false) })
				t.Run(server.Version+" shop", func(t *testing.T) { rotateUnderLoad(t, server, true) })
			}
		})
	}
}

func rotateUnderLoad(t *testing.T, server *containers.Server, shop bool) {
	s := onServer(t, server)
	prefix := s.Env["OUTBOX_PREFIX"]
	r := newRotating(t, server, prefix)
	s.Env["OUTBOX_DSN"] = r.dsn
	args := []string{"relay", "--publish", "stdout:", "--lease", "2s", "--poll-max", "100ms"}
	if r.postgres {
		args = append(args, "--listen")
	}
	if shop {
		path := saveShop(t, filepath.Dir(r.file), fmt.Sprintf("outboxes:\n  a: {dsn: %q, prefix: %s, publish: 'stdout:', lease: 2s, poll-max: 100ms}\n",
			strings.Replace(r.dsn, url.QueryEscape(r.file), "password", 1), prefix)) // relative to the shop file
		s, args = cmdtest.With(t, nil), []string{"relay", "--config", path}
	}
	p := s.Start(nil, nil, append(args, "--log-level", "debug")...) // the debug log shows every failure
	p.Logs("polled")
	latest, stop := produce(t, r.dsn, prefix)
	flows := func() {
		t.Helper()
		for range 3 { // each producer may have had one commit in progress
			before := latest()
			p.Await("a commit", func() bool { return latest() != before })
		}
		await.Text(t, p.Out.String, latest())
	}
	flows()

	r.alter(1) // change the password on the server first
	r.kill("")
	p.Logs(map[bool]string{true: "password authentication failed", false: "Access denied"}[r.postgres])
	r.save(r.password(1))
	flows()

	if err := os.Remove(r.file); err != nil {
		t.Fatal(err)
	}
	r.alter(2)
	r.kill("")
	p.Logs("password_file")
	r.save(r.password(2))
	flows()

	r.save(r.password(3)) // change the password in the file first
	r.kill("")
	r.alter(3)
	flows()

	for _, id := range stop() {
		await.Text(t, p.Out.String, id)
	}
	if p.Signal(os.Interrupt); p.Wait().Code != 0 || strings.Contains(p.Err.String(), "hunter2") {
		t.Errorf("exit code %d, want 0 and no password:\n%s", p.Wait().Code, p.Err.String())
	}
}

// TestTailAfterRotation ends only the replication connection, so the pool keeps the old password.
func TestTailAfterRotation(t *testing.T) {
	server := optin.Servers(t, "postgres")[0]
	s := onServer(t, server)
	r := newRotating(t, server, s.Env["OUTBOX_PREFIX"])
	s.Env["OUTBOX_TAIL_DSN"] = r.dsn
	t.Cleanup(func() { r.exec("DROP PUBLICATION " + r.user + "_tail") })
	p := s.Start(nil, nil, "relay", "--tail", "--publish", "stdout:")
	p.Logs("log is read")
	r.alter(1)
	r.save(r.password(1))
	r.kill("backend_type = 'walsender'")
	p.Await("a new connection", func() bool { return strings.Count(p.Err.String(), "log is read") > 1 })
	if strings.Contains(p.Err.String(), "authentication failed") {
		t.Errorf("the tail tried the old password:\n%s", p.Err.String())
	}
}
