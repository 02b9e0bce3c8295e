package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/platform"
)

// withLongLists returns an outbox with n published, n discarded and n scheduled messages of the key k, and a shop file that names it.
func withLongLists(t *testing.T, n, payloadBytes int) (s *cmdtest.Shell, shop string) {
	t.Helper()
	s = cmdtest.Migrated(t)
	enqueue := func(fields string) {
		line := `{"topic":"t","type":"t","key":"k",` + fields + `"data":{"a":["` + strings.Repeat("x", payloadBytes) + `"]}}` + "\n"
		s.OK(strings.Repeat(line, n), "enqueue")
	}
	enqueue("")
	s.OK("", "relay", "--publish", "discard:", "--until-empty")
	enqueue("")
	s.OK("", "discard", "--key", "k", "--state", "any")
	enqueue(`"available_in":"1h",`)
	other := cmdtest.Migrated(t)
	other.OK(`{"topic":"t","type":"t","key":"k"}`, "enqueue")
	return s, saveShop(t, t.TempDir(), fmt.Sprintf("outboxes:\n  short:\n    dsn: %q\n  long:\n    dsn: %q\n", other.Env["OUTBOX_DSN"], s.Env["OUTBOX_DSN"]))
}

// longLists has the commands that list what [withLongLists] has stored, and the length of each list in units of n.
var longLists = map[string]int{
	"find --state published --limit 0": 1,
	"find --state discarded --limit 0": 1,
	"find --key k --limit 0":           3,
	"parked --limit 10000":             1,
}

// A watchedWriter calls before for each write.
type watchedWriter struct {
	io.Writer
	before func()
}

func (w watchedWriter) Write(p []byte) (int, error) {
	w.before()
	return w.Writer.Write(p)
}

func runInto(ctx context.Context, s *cmdtest.Shell, stdout io.Writer, line string) (code int, stderr string) {
	var log cmdtest.Buffer
	return cmdtest.InProcess(ctx, nil, stdout, &log, s.Getenv, strings.Fields(line)), log.String()
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestListsHoldFewPayloads(t *testing.T) {
	level.Long(t, "measures the memory of long lists")
	const n, payloadBytes = 100, 100 << 10
	s, shop := withLongLists(t, n, payloadBytes)
	lines := []string{"find --state published --limit 0 --payload", "find --state published --limit 0 --payload --json --config " + shop}
	for line := range longLists {
		lines = append(lines, line+" --payload --json")
	}
	for _, line := range lines {
		before, most, writes := liveHeap(), int64(0), 0
		code, log := runInto(t.Context(), s, watchedWriter{io.Discard, func() {
			if writes++; writes%50 == 1 {
				most = max(most, liveHeap()-before)
			}
		}}, line)
		if code != cli.ExitOK || most > n*payloadBytes*9/10 {
			t.Errorf("outbox %s exited with %d and held %d bytes, for %d of payloads\n%s", line, code, most, n*payloadBytes, log)
		}
	}
}

func TestLongLists(t *testing.T) {
	level.Long(t, "prints long lists many times")
	const n = 300
	s, shop := withLongLists(t, n, 2000)

	t.Run("are printed like short ones", func(t *testing.T) {
		s := cmdtest.With(t, s.Env)
		for line, times := range longLists {
			for _, where := range [][]string{nil, {"--config", shop}} {
				out := s.OK("", append(strings.Fields(line+" --payload --json"), where...)...)
				var want bytes.Buffer
				err := json.Indent(&want, []byte(out), "", "  ")
				if got := strings.Count(out, `"data_base64"`); err != nil || out != want.String() || got != times*n {
					t.Errorf("outbox %s %s lists %d messages, want %d, as well indented JSON (error %v)", line, where, got, times*n, err)
				}
			}
		}
		table := strings.Split(s.OK("", "find", "--key", "k", "--limit", "0", "--payload", "--config", shop), "\n")
		if len(table) != 3*n+3 || !strings.HasPrefix(table[3*n], "long ") || !strings.HasPrefix(table[3*n+1], "short ") {
			t.Fatalf("the table has %d lines, want a heading, %d of long and one of short", len(table)-1, 3*n)
		}
		if at := strings.Index(table[0], "STATE"); !strings.HasPrefix(table[3*n][at:], "scheduled") {
			t.Errorf("the row does not fit the heading:\n%s\n%.200s", table[0], table[3*n])
		}
	})

	t.Run("hold no snapshot while they print", func(t *testing.T) {
		db := openDB(t, s.Env["OUTBOX_DSN"])
		for line := range longLists {
			runInto(t.Context(), s, watchedWriter{io.Discard, func() {
				execSQL(s, "CREATE TABLE written (a)", "DROP TABLE written")
				var busy, pages, moved int
				err := db.QueryRowContext(t.Context(), "PRAGMA wal_checkpoint(PASSIVE)").Scan(&busy, &pages, &moved)
				if err != nil || moved < pages {
					t.Errorf("outbox %s lets a checkpoint move only %d of %d pages (error %v)", line, moved, pages, err)
				}
			}}, line+" --payload --json")
		}
	})

	brokenOff := func(ctx context.Context, t *testing.T, line string, wantCode int, atWrite func()) {
		t.Helper()
		var out bytes.Buffer
		code, log := runInto(ctx, s, watchedWriter{&out, atWrite}, line)
		if code != wantCode || json.Valid(out.Bytes()) || !strings.HasSuffix(out.String(), "\nthe list is incomplete\n") {
			t.Errorf("outbox %s exited with %d, want %d, and ended with %q\n%s", line, code, wantCode, out.Bytes()[max(0, out.Len()-80):], log)
		}
	}
	t.Run("say that they were interrupted", func(t *testing.T) {
		lines := []string{"find --key k --limit 0 --payload", "find --key k --limit 0 --payload --json --config " + shop}
		for line := range longLists {
			lines = append(lines, line+" --payload --json")
		}
		for _, line := range lines {
			ctx, interrupt := context.WithCancelCause(t.Context())
			brokenOff(ctx, t, line, cli.ExitSignal+int(syscall.SIGINT), func() { interrupt(cli.SignalError{Signal: syscall.SIGINT}) })
		}
	})

	t.Run("end quietly at a closed pipe", func(t *testing.T) {
		platform.NeedsUnix(t, "a closed pipe sends a signal")
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		_ = r.Close()
		if result := s.Start(nil, w, "find", "--key", "k", "--limit", "0", "--json").Wait(); result.Err != "" || result.Code == cli.ExitOK {
			t.Errorf("want a quiet failure, got %v", result)
		}
	})

	t.Run("say that the database failed", func(t *testing.T) {
		brokenOff(t.Context(), t, "find --key k --limit 0 --json", cli.ExitFailed, func() { execSQL(s, "DROP TABLE IF EXISTS outbox_parked") })
	})
}
