package main

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

func needJava(t *testing.T) {
	t.Helper()
	if !slices.Contains(strings.Split(os.Getenv("OUTBOX_REQUIRE"), ","), "java") {
		t.Skip("set OUTBOX_REQUIRE=java; this needs Java and Maven")
	}
}

// Every pipeline delivers its messages, which a run checks itself, and leaves nothing on the server.
// It needs a local server with wal_level = logical.
func TestKafka(t *testing.T) {
	dsn := postgresDSN(t)
	needJava(t)
	var out strings.Builder
	args := strings.Fields("-kafka -only debezium,ours,ours-tail,ours-notify -rounds 1 -messages 600 -rates 100 -duration 200ms -dsn")
	if err := run(t.Context(), append(args, dsn), &out); err != nil || !strings.Contains(out.String(), "ours-notify") {
		t.Errorf("run returned %v; want no error and two tables:\n%s", err, &out)
	}
	args = strings.Fields("-kafka -measures outage -only debezium-default,ours-default -rounds 1 -messages 600 -outage 1s -outage-rate 100 -duration 1s -dsn")
	if err := run(t.Context(), append(args, dsn), &out); err != nil || !strings.Contains(out.String(), "first record") {
		t.Errorf("run returned %v; want no error and the outage's table:\n%s", err, &out)
	}
	db, err := postgresEngine.open(dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var left string
	if err := db.QueryRowContext(t.Context(), `SELECT coalesce(string_agg(name, ' '), '') FROM (SELECT slot_name FROM pg_replication_slots
		UNION ALL SELECT pubname FROM pg_publication UNION ALL SELECT nspname FROM pg_namespace) AS objects (name)
		WHERE name LIKE 'outbox\_peers\_%'`).Scan(&left); err != nil || left != "" {
		t.Errorf("the run left %q on the server (error: %v)", left, err)
	}
}

// PostgreSQL does its work in children, and some of those end during a measure.
func TestCPUTimeCountsChildren(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("this needs /proc")
	}
	before := cpuTime(os.Getpid())
	child := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	const used = 500 * time.Millisecond
	for cpuTime(child.Process.Pid) < used {
		time.Sleep(100 * time.Millisecond)
	}
	running := cpuTime(os.Getpid()) - before
	_ = child.Process.Kill()
	_ = child.Wait() // it was killed
	if ended := cpuTime(os.Getpid()) - before; min(running, ended) < used {
		t.Errorf("got %v while the child ran and %v after its end, want at least %v", running, ended, used)
	}
}
