package rabbitmq

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/publish/cloudevents"
)

const (
	// tableLength is the size of the length before a table, an array or a long string.
	tableLength = 4
	// maxDepth is the deepest nesting of tables and arrays that is decoded.
	maxDepth = 100
	// restHeader holds the headers from the first one that cannot be decoded, in AMQP's encoding.
	restHeader = "amqp.headers"
)

// header is an entry of a table.
type header struct {
	name  string
	value any
}

// decodeHeaders decodes a table's entries, and sorts them by name. It drops nothing.
func decodeHeaders(entries []byte) (headers []header) {
	for d := (&decoder{rest: entries}); len(d.rest) > 0; {
		rest := d.rest
		h := header{string(d.sized(1)), d.value(0)}
		if d.failed {
			h = header{restHeader, rest}
		}
		headers = append(headers, h)
	}
	slices.SortStableFunc(headers, func(a, b header) int { return strings.Compare(a.name, b.name) })
	return headers
}

// as returns the header under a name, with its value as text. Tables and arrays become JSON.
func (h header) as(name string) cloudevents.Attribute {
	a := cloudevents.Attribute{Name: name}
	switch v := h.value.(type) {
	case nil:
	case []byte:
		a.Value = string(v)
	case map[string]any, []any:
		encoded, _ := json.Marshal(v) //nolint:errchkjson // a decoder returns only what JSON can hold
		a.Value = string(encoded)
	default:
		a.Value = fmt.Sprint(v)
	}
	return a
}

// decoder reads AMQP's encoding. After a failure, nothing is left to read.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) fail() { d.rest, d.failed = nil, true }

func (d *decoder) take(n uint64) (taken []byte) {
	if n > uint64(len(d.rest)) {
		d.fail()
		return nil
	}
	taken, d.rest = d.rest[:n], d.rest[n:]
	return taken
}

// number reads an unsigned number of size bytes.
func (d *decoder) number(size uint64) (n uint64) {
	for _, b := range d.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

// signed reads a signed number of size bytes.
func (d *decoder) signed(size uint64) int64 {
	unused := 64 - 8*size
	return int64(d.number(size)<<unused) >> unused //nolint:gosec // two's complement
}

// sized reads a length of size bytes, and returns that many bytes.
func (d *decoder) sized(size uint64) []byte { return d.take(d.number(size)) }

// value reads a value of any type that RabbitMQ knows, in a form that JSON holds exactly.
func (d *decoder) value(depth int) any {
	tag := d.number(1)
	switch tag {
	case 'V':
		return nil
	case 't':
		return d.number(1) != 0
	case 'B':
		return d.number(1)
	case 'u':
		return d.number(2)
	case 'i':
		return d.number(4)
	case 'b':
		return d.signed(1)
	case 's':
		return d.signed(2)
	case 'I':
		return d.signed(4)
	case 'l', 'L':
		return d.signed(8)
	case 'f':
		return float(math.Float32frombits(uint32(d.number(4)))) //nolint:gosec // four bytes
	case 'd':
		return float(math.Float64frombits(d.number(8)))
	case 'D':
		return decimal(uint8(d.number(1)), d.signed(4)) //nolint:gosec // one byte
	case 'T':
		return timeText(time.Unix(d.signed(8), 0))
	case 'x':
		return d.sized(tableLength)
	case 'S':
		text := d.sized(tableLength)
		if !utf8.Valid(text) {
			return text
		}
		return string(text)
	case 'A':
		return array(d.sized(tableLength), depth+1)
	case 'F':
		return table(d.sized(tableLength), depth+1)
	}
	d.fail()
	return nil
}

// array decodes an array's values. If it cannot, it returns them as they are.
func array(encoded []byte, depth int) any {
	if depth > maxDepth {
		return encoded
	}
	d, values := &decoder{rest: encoded}, []any{}
	for len(d.rest) > 0 {
		values = append(values, d.value(depth))
	}
	if d.failed {
		return encoded
	}
	return values
}

// table decodes a table's entries. If it cannot, or JSON would change them, it returns them as they are.
func table(encoded []byte, depth int) any {
	d, values := &decoder{rest: encoded}, map[string]any{}
	for len(d.rest) > 0 {
		name := string(d.sized(1))
		if _, repeated := values[name]; repeated || !utf8.ValidString(name) || depth > maxDepth {
			return encoded
		}
		values[name] = d.value(depth)
	}
	if d.failed {
		return encoded
	}
	return values
}

// float returns f, or its name if it is not finite.
func float[F float32 | float64](f F) any {
	if math.IsNaN(float64(f)) || math.IsInf(float64(f), 0) {
		return fmt.Sprint(f)
	}
	return f
}

func decimal(scale uint8, value int64) json.Number {
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)
	return json.Number(new(big.Rat).SetFrac(big.NewInt(value), unit).FloatString(int(scale)))
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339) }
