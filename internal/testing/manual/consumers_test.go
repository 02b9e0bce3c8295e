package manual_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/postgres"
)

// TestConsumerTakesABacklog runs examples/consumer with the relay of its package comment.
// Only the port and the time limits differ.
func TestConsumerTakesABacklog(t *testing.T) {
	level.Long(t, "builds programs")
	inDocs(t)
	const orders = 3000
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, dsn := consumerSchema(t)
	ctx, dir := t.Context(), t.TempDir()
	address := freeport.Address(freeport.For(t))
	program, source := strings.ReplaceAll(document(t, "../examples/consumer/main.go"), "127.0.0.1:8081", address), filepath.Join(dir, "consumer.go")
	check(os.WriteFile(source, []byte(program), 0o600))
	t.Setenv("GOFLAGS", "") // as a reader builds them: without the race detector
	for _, target := range []string{source, "../cmd/outbox"} {
		if out, err := exec.CommandContext(ctx, "go", "build", "-ldflags=-s", "-o", dir, target).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	o := migrated(t, db, postgres.New(), outbox.Config{})
	backlog := make([]outbox.Message, orders)
	for i := range backlog {
		backlog[i] = outbox.Message{Topic: "orders", Key: fmt.Sprint(i), Type: "order.placed", Payload: []byte(`{"cents":1}`)}
	}
	check(o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := o.Enqueue(ctx, tx, backlog...)
		return err
	}))

	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, filepath.Join(dir, name), args...)
		cmd.Env = append(os.Environ(), "DSN="+dsn, "OUTBOX_DSN="+dsn, "OUTBOX_WEBHOOK_SECRETS=whsec_"+strings.Repeat("A", 32))
		return cmd
	}
	consumer := command("consumer")
	consumer.Stderr = t.Output()
	check(consumer.Start())
	t.Cleanup(func() { _ = consumer.Wait() }) // the consumer is killed when ctx ends
	await.NoError(t, "the consumer to listen", func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})

	publish := regexp.MustCompile(`--publish '(.*)'`).FindStringSubmatch(program)[1]
	log, err := command("outbox", "relay", "--publish", publish, "--until-empty",
		"--timeout", "8m", "--publish-timeout", "8m", "--lease", "1h").CombinedOutput()
	t.Logf("%s", log)
	check(err)
	await.NoError(t, "the consumer to handle every order", func(ctx context.Context) error {
		var cents int
		err := db.QueryRowContext(ctx, "SELECT cents FROM balance").Scan(&cents)
		if err == nil && cents != orders {
			err = fmt.Errorf("the balance is %d, want %d", cents, orders)
		}
		return err
	})
}

// consumerSchema returns a fresh schema on one PostgreSQL server.
func consumerSchema(t *testing.T) (db *sql.DB, dsn string) {
	t.Helper()
	u, err := url.Parse(optin.Servers(t, "postgres")[0].DSN)
	if err != nil {
		t.Fatal(err)
	}
	schema, query := "docs_"+strings.ToLower(rand.Text()[:10]), u.Query()
	query.Set("search_path", schema)
	u.RawQuery = query.Encode()
	if db, err = postgres.Open(u.String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := db.ExecContext(context.Background(), "DROP SCHEMA IF EXISTS "+schema+" CASCADE"); err != nil {
			t.Error(err)
		}
		_ = db.Close()
	})
	if _, err := db.ExecContext(t.Context(), "CREATE SCHEMA "+schema); err != nil {
		t.Fatal(err)
	}
	return db, u.String()
}
