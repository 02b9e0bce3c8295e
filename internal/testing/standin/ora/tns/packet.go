package tns

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
)

// The kinds of packets. A packet's header has its length, and its kind in the fifth byte.
const (
	connectPacket = 1
	acceptPacket  = 2
	dataPacket    = 6
	markerPacket  = 12
)

const (
	headerSize = 8
	packetSize = 8192 // the largest packet
	flagsSize  = 2    // of a data packet
)

// The last byte of a marker packet. Every other value is a break too.
const (
	breakMarker = 1
	resetMarker = 2
)

type packet struct {
	kind byte
	body []byte
	// interruptible ends with the first break after the last reset, which may precede this packet.
	interruptible context.Context //nolint:containedctx // it is the state of the link
}

func (p packet) isReset() bool { return p.kind == markerPacket && p.body[len(p.body)-1] == resetMarker }

// A link carries a client's packets. It keeps reading while a call runs, because a break or a closed socket interrupts the call.
type link struct {
	socket        net.Conn
	packets       chan packet
	interruptible context.Context //nolint:containedctx // that of the last packet received
}

var errPacket = errors.New("malformed packet")

// accept answers the client's request to connect, whatever service it names.
func accept(ctx context.Context, socket net.Conn) (*link, error) {
	r := bufio.NewReader(socket)
	shortLength := func(header []byte) int { return int(binary.BigEndian.Uint16(header)) }
	request, err := readPacket(r, shortLength)
	if err != nil || request.kind != connectPacket {
		return nil, errPacket
	}
	const withoutAddress = 70 - headerSize
	if len(request.body) == withoutAddress { // a long address follows in a packet of its own
		if _, err := readPacket(r, shortLength); err != nil {
			return nil, err
		}
	}
	const size, version = 40, 318 // from version 315 on, later packets have a length of four bytes
	answer := make([]byte, size)
	binary.BigEndian.PutUint16(answer, size)
	answer[4] = acceptPacket
	binary.BigEndian.PutUint16(answer[8:], version)
	binary.BigEndian.PutUint16(answer[20:], size)       // the offset of further data
	binary.BigEndian.PutUint32(answer[32:], packetSize) // the session's data unit
	binary.BigEndian.PutUint32(answer[36:], packetSize) // the transport's
	if _, err := socket.Write(answer); err != nil {
		return nil, err
	}
	l := &link{socket: socket, packets: make(chan packet)}
	go l.read(ctx, r)
	return l, nil
}

func readPacket(r io.Reader, length func(header []byte) int) (packet, error) {
	header := make([]byte, headerSize)
	if _, err := io.ReadFull(r, header); err != nil {
		return packet{}, err
	}
	size := length(header)
	if size < headerSize+flagsSize || size > packetSize {
		return packet{}, errPacket
	}
	p := packet{kind: header[4], body: make([]byte, size-headerSize)}
	_, err := io.ReadFull(r, p.body)
	return p, err
}

// read passes on data and resets until the socket closes.
func (l *link) read(ctx context.Context, r io.Reader) {
	defer close(l.packets)
	for l.readUntilReset(ctx, r) {
	}
}

func (l *link) readUntilReset(ctx context.Context, r io.Reader) (open bool) {
	interruptible, interrupt := context.WithCancel(ctx)
	defer interrupt()
	for {
		p, err := readPacket(r, func(header []byte) int { return int(binary.BigEndian.Uint32(header)) })
		if err != nil {
			return false
		}
		if p.kind == markerPacket && !p.isReset() {
			interrupt()
			continue
		}
		p.interruptible = interruptible
		select {
		case l.packets <- p:
		case <-ctx.Done():
			return false
		}
		if p.isReset() {
			return true
		}
	}
}

// receive returns the data of the next packet.
func (l *link) receive() ([]byte, error) {
	p, open := <-l.packets
	if !open || p.kind != dataPacket {
		return nil, io.EOF
	}
	l.interruptible = p.interruptible
	return p.body[flagsSize:], nil
}

// send sends data in as many packets as it needs.
func (l *link) send(data []byte) error {
	var all []byte
	for part := range slices.Chunk(data, packetSize-headerSize-flagsSize) {
		all = appendPacket(all, dataPacket, make([]byte, flagsSize), part)
	}
	_, err := l.socket.Write(all)
	return err
}

// reset announces an error, and waits until the client is ready for it. That also clears the client's break.
func (l *link) reset() error {
	markers := appendPacket(nil, markerPacket, []byte{1, 0, breakMarker})
	markers = appendPacket(markers, markerPacket, []byte{1, 0, resetMarker})
	if _, err := l.socket.Write(markers); err != nil {
		return err
	}
	for p := range l.packets {
		if p.isReset() {
			return nil
		}
	}
	return io.EOF
}

func appendPacket(to []byte, kind byte, parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	to = binary.BigEndian.AppendUint32(to, uint32(headerSize+len(body)))
	to = append(to, kind, 0, 0, 0)
	return append(to, body...)
}
