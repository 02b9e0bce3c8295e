// Package pgcluster starts a PostgreSQL server for one test, from the installed programs.
// It serves tests whose settings would disturb a shared server.
package pgcluster

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
)

// Primary starts a server with wal_level = logical and without TLS, and returns its DSN.
func Primary(t *testing.T) string {
	t.Helper()
	return start(t, false, "")
}

// Standby starts a server in recovery and returns its DSN.
func Standby(t *testing.T) string {
	t.Helper()
	return start(t, true, "")
}

// Follower starts a standby that streams from a server of [Primary], and returns its DSN.
func Follower(t *testing.T, primary string) string {
	t.Helper()
	return start(t, true, primary)
}

func start(t *testing.T, standby bool, primary string) string {
	t.Helper()
	level.Server(t, "a PostgreSQL of its own")
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	pgctl := find(t)
	dir, err := os.MkdirTemp("", "cluster") //nolint:usetesting // t.TempDir is closed to other users
	must(err)
	t.Cleanup(func() { must(os.RemoveAll(dir)) })
	run := func(args ...string) {
		cmd := exec.CommandContext(context.WithoutCancel(t.Context()), args[0], args[1:]...) //nolint:gosec // the programs named here
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	password := rand.Text()
	must(os.WriteFile(filepath.Join(dir, "password"), []byte(password), 0o600))
	var user []string
	if os.Getuid() == 0 { // the server does not run as root
		run("chown", "-R", "nobody", dir)
		user = []string{"runuser", "-u", "nobody", "--"}
	}
	control := slices.Concat(user, []string{pgctl, "-D", "data"})
	if primary == "" {
		run(append(control, "init", "-o", "--no-sync --no-locale -E UTF8 -U postgres -A scram-sha-256 --pwfile=password")...)
	} else {
		u, err := url.Parse(primary)
		must(err)
		password, _ = u.User.Password()
		run(append(user, filepath.Join(filepath.Dir(pgctl), "pg_basebackup"), "-D", "data", "-d", primary, "-R", "-c", "fast", "--no-sync")...)
	}
	if standby && primary == "" {
		must(os.WriteFile(filepath.Join(dir, "data", "standby.signal"), nil, 0o600))
	}
	port := freeport.For(t)
	options := fmt.Sprintf("-F -h 127.0.0.1 -p %d -c unix_socket_directories= -c wal_level=logical", port)
	run(append(control, "start", "-l", "log", "-o", options)...)
	t.Cleanup(func() { run(append(control, "stop", "-m", "immediate")...) })
	return fmt.Sprintf("postgres://postgres:%s@%s/postgres?sslmode=disable", password, freeport.Address(port))
}

// find returns the path of pg_ctl in the folder that also holds PostgreSQL's other programs. Debian
// keeps that folder outside the PATH.
func find(t *testing.T) string {
	t.Helper()
	if path, err := exec.LookPath("pg_ctl"); err == nil {
		if path, err = filepath.EvalSymlinks(path); err == nil {
			return path
		}
	}
	paths, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pg_ctl")
	if len(paths) == 0 {
		need.Missing(t, "pg_ctl", "the test starts its own server, and pg_ctl is not installed")
	}
	return paths[len(paths)-1]
}
