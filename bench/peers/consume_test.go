package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

func postgresDSN(t *testing.T) string {
	dsn := os.Getenv("OUTBOX_TEST_POSTGRES_DSN")
	if dsn == "" {
		t.Skip("set OUTBOX_TEST_POSTGRES_DSN")
	}
	return dsn
}

// Every consumer keeps order although handlers fail. A run checks the effects itself.
func TestConsumers(t *testing.T) {
	dsn := postgresDSN(t)
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, JetStream: true, StoreDir: t.TempDir(), NoSigs: true})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	defer s.Shutdown()
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the NATS server did not get ready")
	}
	var out strings.Builder
	args := strings.Fields("-measures drain,latency,memory -rounds 1 -messages 500 -fail 7 -duration 20ms")
	if err := run(t.Context(), append(args, "-dsn", dsn, "-nats", s.ClientURL()), &out); err != nil || !strings.Contains(out.String(), "500 in table") {
		t.Errorf("run returned %v; want no error and three tables:\n%s", err, &out)
	}
}

func TestCheckFindsWrongEffects(t *testing.T) {
	d := &database{engine: postgresEngine}
	defer d.close() //nolint:errcheck // the schema has a random name
	if err := d.create(t.Context(), postgresDSN(t)); err != nil {
		t.Fatal(err)
	}
	f, err := createEffects(t.Context(), d, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.db.ExecContext(t.Context(), `INSERT INTO effects (k, n) VALUES (1, 4), (1, 0), (2, 1), (2, 1), (2, 1)`); err != nil {
		t.Fatal(err)
	}
	const want = "3 effects are missing, 2 repeated and 1 out of order"
	if err := f.check(t.Context(), 6); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
