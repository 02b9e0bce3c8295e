// Package citus provides Citus clusters for tests. The environment says where they come from:
//
//   - OUTBOX_TEST_CITUS_DSN: the coordinator of an existing cluster with two workers, for [DSN] only.
//   - OUTBOX_TEST_CITUS_BIN: the folder with pg_ctl of a PostgreSQL in which Citus is installed.
//   - OUTBOX_TEST_CONTAINERS=citus: the official image, or the one in OUTBOX_IMAGE_CITUS_13.
//
// Without any of them a test is skipped, or fails if OUTBOX_REQUIRE lists citus.
//
// Starting a cluster needs Linux. Its nodes listen on the loopback address and trust every user. They do not
// sync to disk; their data survives a kill.
package citus

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
)

const (
	serverSettings = `
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
max_connections = 300
wal_level = logical
fsync = off
shared_preload_libraries = ''
`
	citusSettings = serverSettings + `
shared_preload_libraries = 'citus'
citus.enable_statistics_collection = off
citus.node_conninfo = 'sslmode=disable'
`
)

// A Cluster is a coordinator and its workers.
type Cluster struct {
	Coordinator *Node
	Workers     []*Node
}

// shared is the cluster behind [DSN].
var shared struct {
	sync.Mutex
	host    host
	cluster *Cluster
}

// DSN returns the DSN of the coordinator of a cluster with two workers, which all tests of the process share.
// TestMain must call [Close].
func DSN(tb testing.TB) string {
	tb.Helper()
	if dsn := os.Getenv(envDSN); dsn != "" {
		return dsn
	}
	shared.Lock()
	defer shared.Unlock()
	if shared.host == nil {
		shared.host = newHost(tb)
		shared.cluster = startCluster(tb, shared.host, 2)
	}
	if shared.cluster == nil {
		tb.Fatal("the shared cluster did not start; see the first failure")
	}
	return shared.cluster.Coordinator.DSN
}

// Close removes the cluster that [DSN] has started, if any.
func Close() error {
	shared.Lock()
	defer shared.Unlock()
	if shared.host == nil {
		return nil
	}
	return shared.host.remove()
}

// Start starts a cluster, and removes it when the test ends.
func Start(tb testing.TB, workers int) *Cluster {
	tb.Helper()
	return startCluster(tb, privateHost(tb), workers)
}

// StartPlain starts the same PostgreSQL without Citus, for comparisons. It is removed when the test ends.
func StartPlain(tb testing.TB) *Node {
	tb.Helper()
	return startNodes(tb, privateHost(tb), 1, serverSettings)[0]
}

func privateHost(tb testing.TB) host {
	tb.Helper()
	h := newHost(tb)
	tb.Cleanup(func() { must(tb, h.remove()) })
	return h
}

func startCluster(tb testing.TB, h host, workers int) *Cluster {
	tb.Helper()
	nodes := startNodes(tb, h, 1+workers, citusSettings)
	for _, n := range nodes {
		n.exec(tb, "CREATE EXTENSION citus")
	}
	c := &Cluster{Coordinator: nodes[0], Workers: nodes[1:]}
	c.Coordinator.exec(tb, "SELECT citus_set_coordinator_host($1, $2)", Host, c.Coordinator.Port)
	for _, w := range c.Workers {
		c.Coordinator.exec(tb, "SELECT citus_add_node($1, $2)", Host, w.Port)
	}
	return c
}

func startNodes(tb testing.TB, h host, count int, settings string) []*Node {
	tb.Helper()
	run(tb, h, `initdb -D template -U postgres -A trust -E UTF8 --no-locale --no-sync
		echo "$1" >>template/postgresql.conf`, settings)
	var nodes []*Node
	for range count {
		port := freeport.For(tb)
		dsn := fmt.Sprintf("postgres://postgres:unused@%s/postgres?sslmode=disable", freeport.Address(port))
		n := &Node{DSN: dsn, Port: port, host: h}
		n.run(tb, `cp -a template $1`)
		n.Start(tb)
		nodes = append(nodes, n)
	}
	return nodes
}

// run runs a script on a host and returns its output. It also works in a test's clean-up.
func run(tb testing.TB, h host, script, argument string) string {
	tb.Helper()
	out, err := h.run(context.Background(), shell(script, argument))
	if err != nil {
		tb.Fatalf("citus: %s: %v\n%s", script, err, out)
	}
	return string(out)
}

func must(tb testing.TB, errs ...error) {
	tb.Helper()
	if err := errors.Join(errs...); err != nil {
		tb.Fatal("citus:", err)
	}
}
