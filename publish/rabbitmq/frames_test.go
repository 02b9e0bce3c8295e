package rabbitmq

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// long returns s behind its length.
func long(s string) string { return string(binary.BigEndian.AppendUint32(nil, uint32(len(s)))) + s }

func frame(kind, payload string) string { return kind + "\x00\x09" + long(payload) + "\xce" }

func headerFrame(bodySize int, properties string) string {
	return frame("\x02", "\x00\x3c\x00\x00"+string(binary.BigEndian.AppendUint64(nil, uint64(bodySize)))+properties)
}

func moved(in string) (string, error) {
	out, err := io.ReadAll(&headerMover{in: bufio.NewReader(iotest.OneByteReader(strings.NewReader(in))), valve: newValve()})
	return string(out), err
}

func TestHeadersAreMoved(t *testing.T) {
	method, body, table := frame("\x01", "\x02 is no frame"), frame("\x03", "body"), long(strings.Repeat("h", 5000))
	for name, c := range map[string]struct{ in, want string }{
		"no headers": {headerFrame(4, "\x00\x80\x02id"), headerFrame(8, "\x00\x80\x02id") + frame("\x03", long(""))},
		"among properties": {
			headerFrame(4, "\xe0\x80\x01t\x01e"+table+"\x02id"),
			headerFrame(4+len(table), "\xc0\x80\x01t\x01e\x02id") + frame("\x03", table[:4088]) + frame("\x03", table[4088:]),
		},
	} {
		if got, err := moved(method + c.in + body); err != nil || got != method+c.want+body {
			t.Errorf("%s: got %.100q (%v), want %.100q", name, got, err, method+c.want+body)
		}
	}
	whole := headerFrame(0, "\x00\x00")
	for in, want := range map[string]error{
		whole[:len(whole)-1]:                 io.ErrUnexpectedEOF,
		whole[:len(whole)-1] + "x":           errFrame,
		frame("\x02", "short"):               errFrame,
		headerFrame(0, "\x20\x00"+table[:9]): errFrame,
	} {
		if got, err := moved(in); got != "" || !errors.Is(err, want) {
			t.Errorf("%q: got %q (%v), want %v", in, got, err, want)
		}
	}
}

// The limit must hold although nothing takes the messages from the client.
func TestValveStopsAtTheLimit(t *testing.T) {
	message := func(size int) string { return headerFrame(size, "\x00\x00") + frame("\x03", strings.Repeat("b", size)) }
	for size, want := range map[int]int{maxHeld / 4: 4, maxHeld + 1: 1} {
		v := newValve()
		v.close() // so that a wait shows as an error
		n, err := io.Copy(io.Discard, &headerMover{in: bufio.NewReader(strings.NewReader(strings.Repeat(message(size), want+1))), valve: v})
		if whole := want * len(message(size)+frame("\x03", long(""))); n != int64(whole) || !errors.Is(err, net.ErrClosed) {
			t.Errorf("%d bytes have passed (%v), want %d: %d whole messages of %d bytes", n, err, whole, want, size)
		}
	}
}

func TestHeaderValues(t *testing.T) {
	ones := strings.Repeat("\xff", 8)
	deep := "A" + long("V")
	for range maxDepth {
		deep = "A" + long(deep)
	}
	for encoded, want := range map[string]string{
		"V": "", "t\x01": "true", "B\xff": "255", "u\xff\xff": "65535", "i" + ones[:4]: "4294967295",
		"b\xff": "-1", "s\xff\xfe": "-2", "I" + ones[:4]: "-1", "l" + ones: "-1", "L\x00\x00\x00\x01\x00\x00\x00\x00": "4294967296",
		"f\x3d\xcc\xcc\xcd": "0.1", "d\x3f\xf8\x00\x00\x00\x00\x00\x00": "1.5", "D\x02\xff\xff\xfd\x3f": "-7.05",
		"T\x00\x00\x00\x00\x00\x00\x00\x3c": "1970-01-01T00:01:00Z", "S" + long("a\xff"): "a\xff", "x" + long("\x00\xff"): "\x00\xff",
		"A" + long(""): "[]", "A" + long("d"+ones+"S"+long("\xff")+"S"+long("é")): `["NaN","/w==","é"]`,
		"F" + long("\x01aA"+long("Vt\x00")): `{"a":[null,false]}`,
		// These remain in AMQP's encoding.
		"A" + long("?"): "?", "F" + long("\x01a?"): "\x01a?", "F" + long("\x01\xffV"): "\x01\xffV", "F" + long("\x01aV\x01aV"): "\x01aV\x01aV",
		deep: strings.Repeat("[", maxDepth) + `"Vg=="` + strings.Repeat("]", maxDepth),
	} {
		if got := decodeHeaders([]byte("\x01a" + encoded)); len(got) != 1 || got[0].name != "a" || got[0].as("a").Value != want {
			t.Errorf("%q: got %q, want the text %q", encoded, got, want)
		}
	}
}

func TestUnknownFieldTypeIsKept(t *testing.T) {
	got := decodeHeaders([]byte("\x01aV\x01b?\x01cV"))
	if len(got) != 2 || got[0].name != "a" || got[1].name != restHeader || got[1].as("").Value != "\x01b?\x01cV" {
		t.Errorf("got %q, want the header a and the rest as it came", got)
	}
}

func FuzzHeaders(f *testing.F) {
	f.Add([]byte("\x01aF" + long("\x01bA"+long("D\x02abcdT12345678")) + "\x01cS" + long("text")))
	f.Fuzz(func(t *testing.T, entries []byte) {
		for _, h := range decodeHeaders(entries) {
			if _, nested := h.value.([]any); h.as("").Value == "" && nested {
				t.Errorf("the array %v has no JSON", h.value)
			}
		}
		_, table, ok := cutHeaders(slices.Concat(make([]byte, flagsAt), []byte("\x20\x00"+long(string(entries)))))
		if got, body := splitBody(append(table, "body"...)); !ok || !bytes.Equal(got, entries) || string(body) != "body" {
			t.Errorf("got the headers %q and the body %q", got, body)
		}
		_, _ = moved(string(entries))
	})
}
