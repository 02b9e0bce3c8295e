package tns

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
)

// Calls and answers consist of these fields:
//
//   - An int is a byte with its size, and that many bytes. So a zero byte and the int 0 look alike.
//   - A pointer is a byte that says whether a value follows later.
//   - A string is a byte with its length, and that many bytes; or chunked, and strings that each have an int for a length.
//   - A sized string is an int with its length and, unless that is 0, a string.
//   - A pair is two sized strings and an int.
const (
	longestString = 252
	chunked       = 0xFE
	longestChunk  = 0x7FFF
)

// A reader decodes fields. After its first error it returns zeros.
type reader struct {
	receive func() ([]byte, error)
	data    []byte
	err     error
}

// refuse notes that the call is malformed, or has something that this package lacks.
func (r *reader) refuse(format string, args ...any) {
	if r.err == nil {
		r.err = &Error{Code: 3137, Text: "malformed TTC packet from client rejected: " + fmt.Sprintf(format, args...)}
	}
}

// await waits for the next call, and reports whether one has come.
func (r *reader) await() bool { return r.fill(1) }

func (r *reader) fill(n int) bool {
	for r.err == nil && len(r.data) < n {
		var more []byte
		more, r.err = r.receive()
		r.data = append(r.data, more...)
	}
	return r.err == nil
}

// end returns the first error of a call that should have no further fields.
func (r *reader) end() error {
	if len(r.data) > 0 {
		r.refuse("%d bytes are left over", len(r.data))
	}
	return r.err
}

// discard drops a call that fits in one packet.
func (r *reader) discard() {
	r.await()
	r.data = nil
}

func (r *reader) bytes(n int) []byte {
	if !r.fill(n) {
		return make([]byte, n)
	}
	b := r.data[:n:n]
	r.data = r.data[n:]
	return b
}

func (r *reader) byte() byte    { return r.bytes(1)[0] }
func (r *reader) pointer() bool { return r.byte() != 0 }
func (r *reader) skip(n int)    { r.bytes(n) }

func (r *reader) int() (n int) {
	for _, b := range r.bytes(int(r.byte())) {
		n = n<<8 | int(b)
	}
	return n
}

// length reads a pointer and the length of its value.
func (r *reader) length() int {
	r.pointer()
	return r.int()
}

// string returns nil for an empty string.
func (r *reader) string() (s []byte) {
	if n := r.byte(); n != chunked {
		return append(s, r.bytes(int(n))...)
	}
	for n := r.int(); n > 0; n = r.int() {
		s = append(s, r.bytes(n)...)
	}
	return s
}

func (r *reader) sized() []byte {
	if r.int() == 0 {
		return nil
	}
	return r.string()
}

func (r *reader) pair() (key, value string) {
	key = string(r.sized())
	value = string(r.sized())
	r.int()
	return key, value
}

// A writer encodes fields.
type writer struct{ data []byte }

func (w *writer) bytes(b ...byte) { w.data = append(w.data, b...) }

// zeros writes n fields that are 0 or empty.
func (w *writer) zeros(n int) { w.bytes(make([]byte, n)...) }

func (w *writer) int(n int) {
	b := bytes.TrimLeft(binary.BigEndian.AppendUint64(nil, uint64(n)), "\x00")
	w.bytes(byte(len(b)))
	w.bytes(b...)
}

func (w *writer) string(s []byte) {
	if len(s) <= longestString {
		w.bytes(byte(len(s)))
		w.bytes(s...)
		return
	}
	w.bytes(chunked)
	for chunk := range slices.Chunk(s, longestChunk) {
		w.int(len(chunk))
		w.bytes(chunk...)
	}
	w.int(0)
}

func (w *writer) sized(s []byte) {
	w.int(len(s))
	if len(s) > 0 {
		w.string(s)
	}
}

func (w *writer) pair(key, value string, flag int) {
	w.sized([]byte(key))
	w.sized([]byte(value))
	w.int(flag)
}
