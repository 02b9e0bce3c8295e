package tds

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// The numbers and layouts in this file are those of the specification MS-TDS.
const (
	packetBatch       = 1
	packetRPC         = 3
	packetReply       = 4
	packetAttention   = 6
	packetTransaction = 14
	packetLogin       = 16
	packetPrelogin    = 18

	packetSize  = 4096
	headerSize  = 8
	statusLast  = 1
	statusReset = 8

	requestBegin  = 5
	requestCommit = 7

	typeNull      = 0x1f
	typeInt       = 0x26
	typeFloat     = 0x6d
	typeVarBinary = 0xa5
	typeVarChar   = 0xa7
	typeNVarChar  = 0xe7

	tokenColumns = 0x81
	tokenError   = 0xaa
	tokenOutput  = 0xac
	tokenLogin   = 0xad
	tokenRow     = 0xd1
	tokenChange  = 0xe3
	tokenDone    = 0xfd

	flagOutput = 0x01

	doneError     = 0x02
	doneAttention = 0x20
)

var le = binary.LittleEndian

// A request is a client's message. Its methods consume data from the front.
type request struct {
	kind  byte
	reset bool
	data  []byte

	outputs []string // the names of the output parameters that call has read
}

func readRequest(conn io.Reader) (*request, error) {
	r := new(request)
	for header := make([]byte, headerSize); header[1]&statusLast == 0; {
		if _, err := io.ReadFull(conn, header); err != nil {
			return nil, err
		}
		r.kind, r.reset = header[0], r.reset || header[1]&statusReset != 0
		body := make([]byte, binary.BigEndian.Uint16(header[2:])-headerSize)
		if _, err := io.ReadFull(conn, body); err != nil {
			return nil, err
		}
		r.data = append(r.data, body...)
	}
	return r, nil
}

func (r *request) take(n int) (b []byte) {
	b, r.data = r.data[:n], r.data[n:]
	return b
}

// number reads a little-endian integer of size bytes.
func (r *request) number(size int) int {
	var b [8]byte
	copy(b[:], r.take(size))
	return int(le.Uint64(b[:]))
}

func (r *request) skipHeaders() { r.take(r.number(4) - 4) }

// login returns a user and a password, or no user and an access token.
func (r *request) login() (user, secret string, readOnly bool) {
	const typeFlags, moreFlags, userField, passwordField, extensionField = 26, 27, 40, 44, 56
	const extended, federated = 0x10, 2
	readOnly = r.data[typeFlags]&0x20 != 0
	if r.data[moreFlags]&extended != 0 {
		feature := request{data: r.data[le.Uint32(r.data[le.Uint16(r.data[extensionField:]):]):]}
		if feature.number(1) == federated {
			feature.take(5) // length, options
			return "", fromUTF16(feature.take(feature.number(4))), readOnly
		}
	}
	field := func(at int) []byte { return r.data[le.Uint16(r.data[at:]):][:2*le.Uint16(r.data[at+2:])] }
	hidden := field(passwordField)
	for i, b := range hidden {
		b ^= 0xa5
		hidden[i] = b<<4 | b>>4
	}
	return fromUTF16(field(userField)), fromUTF16(hidden), readOnly
}

// A value is an argument in PostgreSQL's binary format. Nil data is NULL.
type value struct {
	oid  uint32
	data []byte
}

// call reads a call of sp_executesql: the text, the declarations and the named arguments.
func (r *request) call() (text string, args map[string]value, err error) {
	if string(r.take(6)) != "\xff\xff\x0a\x00\x00\x00" {
		return "", nil, &serverError{2812, "the only procedure is sp_executesql"}
	}
	args = make(map[string]value)
	for i := 0; len(r.data) > 0; i++ {
		if i == 2100 {
			return "", nil, &serverError{8003, "the request has too many parameters"}
		}
		name := fromUTF16(r.take(2 * r.number(1)))
		if r.number(1)&flagOutput != 0 {
			r.outputs = append(r.outputs, name)
		}
		v, err := r.value()
		if err != nil {
			return "", nil, &serverError{8009, fmt.Sprintf("parameter %s: %v", name, err)}
		}
		if i == 0 {
			text = string(v.data)
		}
		args[strings.ToUpper(name)] = v
	}
	return text, args, nil
}

func (r *request) value() (value, error) {
	switch kind := r.number(1); kind {
	case typeInt, typeFloat:
		size := r.number(1)
		data := append([]byte(nil), r.take(r.number(1))...)
		slices.Reverse(data)
		switch {
		case kind == typeFloat && size == 8:
			return value{pgtype.Float8OID, data}, nil
		case kind == typeInt && size == 4:
			return value{pgtype.Int4OID, data}, nil
		case size == 8:
			return value{pgtype.Int8OID, data}, nil
		}
		return value{}, fmt.Errorf("no column holds numbers of %d bytes", size)
	case typeVarBinary:
		return value{pgtype.ByteaOID, r.bytes(r.number(2))}, nil
	case typeVarChar, typeNVarChar:
		size := r.number(2)
		r.take(5) // collation
		data := r.bytes(size)
		if kind == typeNVarChar && data != nil {
			data = []byte(strings.ReplaceAll(fromUTF16(data), "\x00", "\ufdd0")) // see procedures.sql
		}
		return value{pgtype.TextOID, data}, nil
	case typeNull:
		return value{}, errUntypedNull
	default:
		return value{}, fmt.Errorf("no column has type %#x", kind)
	}
}

// bytes reads a value of the declared size. A value of size max comes in chunks.
func (r *request) bytes(size int) []byte {
	if size != math.MaxUint16 {
		if n := r.number(2); n != math.MaxUint16 {
			return r.take(n)
		}
		return nil
	}
	if r.number(8) == -1 {
		return nil
	}
	data := []byte{}
	for n := r.number(4); n > 0; n = r.number(4) {
		data = append(data, r.take(n)...)
	}
	return data
}

// A reply is the tokens that answer a request.
type reply []byte

func (w *reply) add(b ...byte) { *w = append(*w, b...) }

func (w *reply) number(size int, n int64) { w.add(le.AppendUint64(nil, uint64(n))[:size]...) }

func (w *reply) token(kind byte, body ...byte) {
	w.add(kind)
	w.number(2, int64(len(body)))
	w.add(body...)
}

// loggedIn accepts a login with TDS 7.4.
func (w *reply) loggedIn() { w.token(tokenLogin, 1, 0x74, 0, 0, 4, 0, 0, 0, 0, 0) }

// transaction reports that transaction 1 began or ended.
func (w *reply) transaction(open bool) {
	if open {
		w.token(tokenChange, 8, 8, 1, 0, 0, 0, 0, 0, 0, 0, 0)
	} else {
		w.token(tokenChange, 10, 0, 8, 1, 0, 0, 0, 0, 0, 0, 0)
	}
}

// done ends a reply. It has no row count, as with NOCOUNT ON.
func (w *reply) done(status byte) { w.add(tokenDone, status, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0) }

func (w *reply) failed(e *serverError) {
	var body reply
	text := toUTF16("stand-in: " + e.message)
	body.number(4, e.number)
	body.add(1, 16) // state, severity
	body.number(2, int64(len(text)/2))
	body.add(text...)
	body.add(0, 0, 1, 0, 0, 0) // server, procedure, line
	w.token(tokenError, body...)
	w.done(doneError)
}

// output returns an output parameter.
func (w *reply) output(name string, v value) error {
	if v.oid != pgtype.Int8OID {
		return fmt.Errorf("output parameter %s is not a bigint", name)
	}
	w.add(tokenOutput, 0, 0, byte(len(name))) // no ordinal
	w.add(toUTF16(name)...)
	w.add(flagOutput, 0, 0, 0, 0, 1, 0, typeInt, 8) // no user type, nullable
	data := slices.Clone(v.data)
	slices.Reverse(data)
	w.add(byte(len(data)))
	w.add(data...)
	return nil
}

// result adds rows in PostgreSQL's text format, as bigint, varbinary(max) and nvarchar(max).
func (w *reply) result(columns []pgconn.FieldDescription, rows [][][]byte) error {
	out := reply{tokenColumns}
	out.number(2, int64(len(columns)))
	kinds := make([]byte, len(columns))
	for i, c := range columns {
		var info []byte
		switch c.DataTypeOID {
		case pgtype.Int4OID, pgtype.Int8OID, pgtype.NumericOID:
			info = []byte{typeInt, 8}
		case pgtype.ByteaOID:
			info = []byte{typeVarBinary, 0xff, 0xff}
		case pgtype.TextOID, pgtype.NameOID:
			info = []byte{typeNVarChar, 0xff, 0xff, 0, 0, 0, 0, 0}
		default:
			return fmt.Errorf("column %d is not an integer, bytes or text", i+1)
		}
		kinds[i] = info[0]
		out.add(0, 0, 0, 0, 1, 0)   // no user type, nullable
		out.add(append(info, 0)...) // no name
	}
	for _, row := range rows {
		out.add(tokenRow)
		for i, text := range row {
			if err := out.cell(kinds[i], text); err != nil {
				return err
			}
		}
	}
	w.add(out...)
	return nil
}

func (w *reply) cell(kind byte, text []byte) error {
	switch {
	case kind == typeInt && text == nil:
		w.add(0)
	case kind == typeInt:
		n, err := strconv.ParseInt(string(text), 10, 64)
		w.add(8)
		w.number(8, n)
		return err
	case text == nil:
		w.number(8, -1)
	case kind == typeVarBinary:
		data, err := hex.AppendDecode(nil, text[len(`\x`):])
		w.chunked(data)
		return err
	default:
		w.chunked(toUTF16(string(text)))
	}
	return nil
}

func (w *reply) chunked(data []byte) {
	w.number(8, int64(len(data)))
	if len(data) > 0 {
		w.number(4, int64(len(data)))
		w.add(data...)
	}
	w.number(4, 0)
}

func (w *reply) send(conn io.Writer) error { return w.sendAs(conn, packetReply) }

func (w *reply) sendAs(conn io.Writer, kind byte) error {
	var out reply
	last := 0
	for body := range slices.Chunk(*w, packetSize-headerSize) {
		last = len(out)
		size := len(body) + headerSize
		out.add(kind, 0, byte(size>>8), byte(size), 0, 0, 0, 0)
		out.add(body...)
	}
	out[last+1] = statusLast
	_, err := conn.Write(out)
	return err
}

// fromUTF16 copies the leading ASCII, which is most text, and decodes the rest.
func fromUTF16(b []byte) string {
	ascii := make([]byte, 0, len(b)/2)
	for ; len(b) > 1 && le.Uint16(b) < utf8.RuneSelf; b = b[2:] {
		ascii = append(ascii, b[0])
	}
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = le.Uint16(b[2*i:])
	}
	return string(ascii) + string(utf16.Decode(units))
}

func toUTF16(s string) (b []byte) {
	for _, unit := range utf16.Encode([]rune(s)) {
		b = le.AppendUint16(b, unit)
	}
	return b
}
