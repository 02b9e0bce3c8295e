package oracle_test

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goora "github.com/sijms/go-ora/v2"
	"github.com/sijms/go-ora/v2/converters"
	"github.com/sijms/go-ora/v2/network"
	"github.com/sijms/go-ora/v2/trace"

	"github.com/outbox-suite/outbox/oracle/internal/guard"
)

// An emulation speaks enough of Oracle's protocol for the real go-ora to run statements and
// end transactions. Its two rules come from reports and documentation, not from a server:
// a break between two calls fails the next one with ORA-01013, and a logoff commits.
type emulation struct {
	address   string
	statement int // the statement during which the context ends, counted from 1
	late      int // how many calls after that statement the break takes effect
	cancel    func()
	committed atomic.Bool
}

type outcome struct {
	err, next error // the errors of the transaction and of the next call on the pool
	committed bool
}

// emulate runs one transaction, uses the pool again, and closes it.
func emulate(t *testing.T, open func(driver.Connector) *sql.DB, statement, late int, run func(context.Context, *sql.DB) error) (got outcome) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	e := &emulation{address: listener.Addr().String(), statement: statement, late: late, cancel: cancel}
	var sessions sync.WaitGroup
	sessions.Go(func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			sessions.Go(func() { e.serve(c) })
		}
	})
	db := open(e)
	db.SetMaxOpenConns(1)
	got.err = run(ctx, db)
	for range late + 1 {
		got.next = errors.Join(got.next, db.PingContext(t.Context()))
	}
	_ = db.Close()
	_ = listener.Close()
	sessions.Wait()
	got.committed = e.committed.Load()
	return got
}

// Kinds of packets, and calls in data packets.
const (
	connectPacket, acceptPacket, dataPacket, markerPacket = 1, 2, 6, 12
	logoffCall, commitCall, rollbackCall, executeCall     = 0x09, 0x0E, 0x0F, 0x5E
)

// callOf returns the call in a packet, or 0.
func callOf(packet []byte) byte {
	switch {
	case len(packet) < 12 || packet[4] != dataPacket || packet[10] != 3:
		return 0
	case bytes.Contains(packet, []byte("ROLLBACK")):
		return rollbackCall
	}
	return packet[11]
}

func (e *emulation) serve(c net.Conn) {
	defer c.Close()
	send := func(kind byte, body ...byte) {
		_, _ = c.Write(append([]byte{0, byte(8 + len(body)), 0, 0, kind, 0, 0, 0}, body...))
	}
	receive := func() []byte {
		head := make([]byte, 8)
		if _, err := io.ReadFull(c, head); err != nil {
			return nil
		}
		body, _ := io.ReadAll(io.LimitReader(c, int64(binary.BigEndian.Uint16(head))-8))
		return append(head, body...)
	}
	var (
		open       bool // a transaction is open
		statements int
		untilBreak int // the number of calls until the break takes effect
	)
	for packet := receive(); packet != nil; packet = receive() {
		switch packet[4] {
		case connectPacket: // version 314, units of 8 KiB, no further data
			send(acceptPacket, append([]byte{1, 58, 0, 0, 32, 0, 32, 0, 0, 1, 0, 0, 0, 32}, make([]byte, 10)...)...)
		case markerPacket:
			untilBreak = e.late
		}
		call := callOf(packet)
		if call == 0 {
			continue
		}
		if call == executeCall {
			if statements++; statements == e.statement && e.late == 0 {
				receive() // the break
				untilBreak = 1
			}
		}
		if untilBreak--; untilBreak == 0 {
			send(markerPacket, 1, 0, 1)
			receive() // the client's reset
			send(markerPacket, 1, 0, 2)
			send(dataPacket, slices.Concat([]byte{0, 0, 4, 0, 2, 1013 >> 8, 1013 & 255}, make([]byte, 24), []byte("\x09ORA-01013"))...)
			continue
		}
		switch call {
		case executeCall:
			open = true
		case commitCall, logoffCall:
			e.committed.CompareAndSwap(false, open)
			open = false
		case rollbackCall:
			open = false
		}
		send(dataPacket, 0, 0, 9)
	}
}

func (e *emulation) Driver() driver.Driver { return goora.GetDefaultDriver() }

// Connect returns a go-ora connection that has skipped the login.
func (e *emulation) Connect(ctx context.Context) (driver.Conn, error) {
	config, err := goora.ParseConfig("oracle://me:secret@" + e.address + "/service?TIMEOUT=30")
	if err != nil {
		return nil, err
	}
	session := network.NewSession(config, trace.NilTracer())
	config.Dialer = &trigger{emulation: e, session: session}
	if err := session.Connect(ctx); err != nil {
		return nil, err
	}
	conn, err := goora.NewConnection("", config)
	if err != nil {
		return nil, err
	}
	const utf8 = 873
	session.Connected, session.StrConv, conn.State = true, converters.NewStringConverter(utf8), goora.Opened
	*field[*network.Session](conn, "session") = session
	*field[trace.Tracer](conn, "tracer") = trace.NilTracer()
	*field[converters.IStringConverter](conn, "sStrConv") = session.StrConv
	*field[*goora.TCPNego](conn, "tcpNego") = &goora.TCPNego{ServerCharset: utf8, ServernCharset: utf8}
	return conn, nil
}

// field points to an unexported field of go-ora.
func field[T any](of any, name string) *T {
	f := reflect.ValueOf(of).Elem().FieldByName(name)
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Interface().(*T)
}

// A trigger is the client's socket. It ends the context while go-ora awaits an answer.
type trigger struct {
	net.Conn
	*emulation
	session    *network.Session
	statements int
	armed      bool
}

func (t *trigger) DialContext(ctx context.Context, network, address string) (_ net.Conn, err error) {
	t.Conn, err = guard.Dialer{}.DialContext(ctx, network, address)
	return t, err
}

func (t *trigger) Write(packet []byte) (int, error) {
	if callOf(packet) == executeCall {
		t.statements++
		t.armed = t.statements == t.statement
	}
	return t.Conn.Write(packet)
}

func (t *trigger) Read(b []byte) (int, error) {
	if t.armed {
		t.armed = false
		t.cancel()
		// Await the break under go-ora's lock, because go-ora reads the flag without it.
		mu := field[sync.Mutex](t.session, "mu")
		for sent := false; !sent; time.Sleep(time.Millisecond) {
			mu.Lock()
			sent = t.session.IsBreak()
			mu.Unlock()
		}
	}
	return t.Conn.Read(b)
}
