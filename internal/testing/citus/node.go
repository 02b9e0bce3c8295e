package citus

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

// Host is the address of every node in a started cluster.
const Host = "127.0.0.1"

// A Node is one server. It keeps its address and data across restarts.
type Node struct {
	// DSN connects as a superuser.
	DSN string
	// Port also names the node's data folder.
	Port int

	host host
}

// functions are available to every script. Their argument is a node's data folder.
//
// Each process of a server has a process group of its own, so they are found by their parent. The postmaster
// is stopped first, so that it starts no more of them. A process may end before its signal.
const functions = `
postmaster() { head -n1 $1/postmaster.pid; }
processes() { grep -lsE "^P?Pid:[[:space:]]$(postmaster $1)\$" /proc/[0-9]*/status | cut -d/ -f3; }
await() { while grep -qs "^State:[[:space:]][^$2]" /proc/$1/status; do sleep 0.01; done; }
signal() {
	kill -STOP $(postmaster $1)
	await $(postmaster $1) T
	signaled=$(processes $1)
	kill -$2 $signaled || true
}
`

// shell returns the command that runs a script with one argument.
func shell(script, argument string) []string {
	return []string{"sh", "-ec", functions + script, "sh", argument}
}

// Start starts a node that was killed, and waits until it accepts connections.
func (n *Node) Start(tb testing.TB) {
	tb.Helper()
	n.run(tb, `pg_ctl start -D $1 -l $1.log -o "-p $1" -t 180 || { tail $1.log; exit 1; }`)
}

// Kill ends all processes of the node with SIGKILL, and waits until they are gone.
func (n *Node) Kill(tb testing.TB) {
	tb.Helper()
	n.run(tb, `signal $1 KILL
		for pid in $signaled; do await $pid Z; done
		rm $1/postmaster.pid`)
}

// Freeze stops all processes of the node. Its connections stay open, and nothing answers until [Node.Thaw].
func (n *Node) Freeze(tb testing.TB) {
	tb.Helper()
	n.run(tb, `signal $1 STOP
		for pid in $signaled; do await $pid TZ; done`)
}

// Thaw undoes [Node.Freeze].
func (n *Node) Thaw(tb testing.TB) {
	tb.Helper()
	n.run(tb, `signal $1 CONT`)
}

// CPU returns the user and system time of the node's processes since its start, including those that have ended.
func (n *Node) CPU(tb testing.TB) time.Duration {
	tb.Helper()
	const tick = 10 * time.Millisecond // USER_HZ
	// A stopped postmaster collects no child, so each counts once. The fields are utime, stime, cutime and cstime.
	out := n.run(tb, `signal $1 0
		for pid in $signaled; do echo /proc/$pid/stat; done | xargs cut -d' ' -f14-17
		kill -CONT $(postmaster $1)`)
	var total time.Duration
	for field := range strings.FieldsSeq(out) {
		ticks, err := strconv.Atoi(field)
		must(tb, err)
		total += time.Duration(ticks) * tick
	}
	return total
}

// run runs a script whose argument is the node's port.
func (n *Node) run(tb testing.TB, script string) string {
	tb.Helper()
	return run(tb, n.host, script, strconv.Itoa(n.Port))
}

func (n *Node) exec(tb testing.TB, statement string, args ...any) {
	tb.Helper()
	conn, err := pgx.Connect(tb.Context(), n.DSN)
	must(tb, err)
	_, err = conn.Exec(tb.Context(), statement, args...)
	must(tb, err, conn.Close(tb.Context()))
}
