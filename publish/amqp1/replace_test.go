package amqp1

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/relay"
)

// These are AMQP's descriptors, and the encodings of some values.
const (
	opOpen, opBegin, opAttach, opFlow, opTransfer, opDisposition = 0x10, 0x11, 0x12, 0x13, 0x14, 0x15
	opEnd, opClose, opError, opAccepted, opRejected, opTarget    = 0x17, 0x18, 0x1d, 0x24, 0x25, 0x29
	opMechanisms, opInit, opOutcome                              = 0x40, 0x41, 0x44

	null, yes, zero, many = "\x40", "\x41", "\x43", "\x70\x00\x01\x00\x00"
)

func symbol(s string) string { return string([]byte{0xa3, byte(len(s))}) + s }

func composite(op byte, fields ...string) string {
	body := strings.Join(fields, "")
	return string([]byte{0, 0x53, op, 0xc0, byte(len(body) + 1), byte(len(fields))}) + body
}

// A faulty server rejects all messages of its first connections. It serves one link on each.
type faulty struct {
	bad            int64
	condition      amqp.ErrCond
	opened, closed atomic.Int64
}

func (f *faulty) start(t *testing.T) *Publisher {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go f.serve(c)
		}
	}()
	p, err := Connect("amqp://"+l.Addr().String(), Config{}, amqp.ConnOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func (f *faulty) serve(c net.Conn) {
	defer f.closed.Add(1)
	defer c.Close()
	outcome := composite(opAccepted)
	if f.opened.Add(1) <= f.bad {
		outcome = composite(opRejected, composite(opError, symbol(string(f.condition))))
	}
	send := func(op byte, fields ...string) {
		body := composite(op, fields...)
		_, _ = c.Write(append([]byte{0, 0, 0, byte(8 + len(body)), 2, op / opMechanisms, 0, 0}, body...))
	}
	var delivery byte
	for head := make([]byte, 8); ; {
		if _, err := io.ReadFull(c, head); err != nil {
			return
		}
		if string(head[:4]) == "AMQP" {
			_, _ = c.Write(head)
			if head[4] != 0 {
				send(opMechanisms, symbol("ANONYMOUS"))
			}
			continue
		}
		body := make([]byte, binary.BigEndian.Uint32(head)-8)
		if _, err := io.ReadFull(c, body); err != nil || len(body) == 0 {
			continue
		}
		switch op := body[2]; op {
		case opInit:
			send(opOutcome, "\x50\x00")
		case opOpen:
			send(op, "\xa1\x01s", null, many)
		case opBegin:
			send(op, "\x60\x00\x00", zero, many, many)
		case opAttach:
			name := body[12 : 14+body[13]] // the first field
			send(op, string(name), zero, yes, null, null, null, composite(opTarget))
			send(opFlow, zero, many, zero, many, zero, zero, many)
		case opTransfer:
			send(opDisposition, yes, string([]byte{0x52, delivery}), null, yes, outcome)
			delivery++
		case opEnd, opClose:
			send(op)
		}
	}
}

func TestRejectingConnectionIsReplaced(t *testing.T) {
	for _, condition := range []amqp.ErrCond{amqp.ErrCondInternalError, amqp.ErrCondConnectionForced, amqp.ErrCondDetachForced, condTimeout, "novel"} {
		f := &faulty{bad: 1, condition: condition}
		p := f.start(t)
		first := p.Publish(t.Context(), []relay.Message{sample()})[0]
		second := p.Publish(t.Context(), []relay.Message{sample()})[0]
		if !errors.Is(first, errRejected) || second != nil {
			t.Fatalf("%s: got %v and then %v, want a rejection and a success", condition, first, second)
		}
		await.True(t, "the first connection to close", func() bool { return f.closed.Load() == 1 })
	}
}

func TestFailingBrokerGetsFewConnections(t *testing.T) {
	for _, condition := range []amqp.ErrCond{amqp.ErrCondInternalError, condBusy} {
		f := &faulty{bad: 1000, condition: condition}
		p, began := f.start(t), time.Now()
		for range 50 {
			err := p.Publish(t.Context(), []relay.Message{sample()})[0]
			if !relay.IsUnavailable(err) || passthrough.IsOverQuota(err) != (condition == condBusy) {
				t.Fatalf("%s: got %v, want an outage that names the quota only if the broker is busy", condition, err)
			}
		}
		most := 2 + int64(time.Since(began)/time.Second)
		if condition == condBusy {
			most = 1
		}
		if n := f.opened.Load(); n > most {
			t.Errorf("%s: got %d connections, want at most %d", condition, n, most)
		}
	}
}

func TestLateMessageIsRecalled(t *testing.T) {
	suite.Recalls(t, new(faulty).start(t), "orders")
}
