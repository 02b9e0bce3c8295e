package rabbitmq

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
)

// These constants describe the frames of AMQP 0-9-1.
const (
	frameHeader, frameBody = 2, 3
	frameStart             = 7 // bytes: the type, the channel and the size of the payload
	frameEnd               = 0xce
	// anyPayload is the size of a payload that every connection allows.
	anyPayload = 4096 - frameStart - 1

	// A header frame's payload has these offsets and flags.
	bodySizeAt, flagsAt, propertiesAt                 = 4, 12, 14
	flagContentType, flagContentEncoding, flagHeaders = 1 << 15, 1 << 14, 1 << 13
)

var errFrame = errors.New("the server sent a malformed header frame")

// headerMover is a connection that moves each incoming message's headers to the front of its body, where the client
// does not look at them. [splitBody] takes them out again. Each message must first pass a valve.
//
// The client closes the connection at headers that it cannot read, and the same message would come first for ever.
// RabbitMQ delivers such headers: they may exceed frame_max, be nested deeply, or have thousands of entries.
type headerMover struct {
	net.Conn
	in    *bufio.Reader
	valve *valve
	moved bytes.Buffer // the unread part of the frames that replace a header frame
	left  int64        // the unread bytes of any other frame
}

func moveHeaders(conn net.Conn, v *valve) net.Conn {
	return &headerMover{Conn: conn, in: bufio.NewReader(conn), valve: v}
}

func (c *headerMover) Read(p []byte) (int, error) {
	if c.moved.Len() == 0 && c.left == 0 {
		if err := c.nextFrame(); err != nil {
			return 0, err
		}
	}
	if c.moved.Len() > 0 {
		return c.moved.Read(p)
	}
	n, err := c.in.Read(p[:min(int64(len(p)), c.left)])
	c.left -= int64(n)
	return n, err
}

// nextFrame sets either moved or left.
func (c *headerMover) nextFrame() error {
	start, err := c.in.Peek(frameStart)
	if err != nil {
		return err
	}
	channel, size := binary.BigEndian.Uint16(start[1:]), frameStart+int64(binary.BigEndian.Uint32(start[3:]))+1
	if start[0] != frameHeader {
		c.left = size
		return nil
	}
	frame, err := io.ReadAll(io.LimitReader(c.in, size))
	switch {
	case err != nil:
		return err
	case int64(len(frame)) < size:
		return io.ErrUnexpectedEOF
	case frame[size-1] != frameEnd:
		return errFrame
	}
	payload, table, ok := cutHeaders(frame[frameStart : size-1])
	if !ok {
		return errFrame
	}
	if err := c.valve.admit(c.Conn, int64(binary.BigEndian.Uint64(payload[bodySizeAt:]))); err != nil { //nolint:gosec // servers allow 512 MiB
		return err
	}
	c.addFrame(frameHeader, channel, payload)
	for part := range slices.Chunk(table, anyPayload) {
		c.addFrame(frameBody, channel, part)
	}
	return nil
}

func (c *headerMover) addFrame(kind byte, channel uint16, payload []byte) {
	frame := binary.BigEndian.AppendUint16(append(c.moved.AvailableBuffer(), kind), channel)
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(payload))) //nolint:gosec // at most anyPayload
	c.moved.Write(append(append(frame, payload...), frameEnd))
}

// cutHeaders cuts the table of headers, with its length, out of a header frame's payload. A message without
// headers gets an empty table. The rest announces a body that is longer by the table.
func cutHeaders(payload []byte) (rest, table []byte, ok bool) {
	d := &decoder{rest: payload}
	d.take(bodySizeAt)
	bodySize, flags := d.number(flagsAt-bodySizeAt), d.number(propertiesAt-flagsAt)
	for _, flag := range []uint64{flagContentType, flagContentEncoding} {
		if flags&flag != 0 {
			d.sized(1)
		}
	}
	before, table := payload[:len(payload)-len(d.rest)], make([]byte, tableLength)
	if flags&flagHeaders != 0 {
		d.sized(tableLength)
		table = payload[len(before) : len(payload)-len(d.rest)]
	}
	if d.failed {
		return nil, nil, false
	}
	rest = slices.Concat(before, d.rest)
	binary.BigEndian.PutUint64(rest[bodySizeAt:], bodySize+uint64(len(table)))
	rest[flagsAt] &^= flagHeaders >> 8
	return rest, table, true
}

// splitBody splits a body that came through a [headerMover] into the entries of its headers and the real body.
func splitBody(moved []byte) (entries, body []byte) {
	d := &decoder{rest: moved}
	entries = d.sized(tableLength)
	return entries, d.rest
}
