// Package secret reads DSNs, passwords and tokens from files, in the encodings that editors and shells use.
// pem.go reads keys and certificates. redact.go removes URLs and other text that may hold a secret from errors.
package secret

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// Trim drops a byte order mark and surrounding white space, line ends included.
func Trim(s string) string {
	return strings.TrimSpace(strings.TrimPrefix(s, "\ufeff"))
}

// ReadFile returns the trimmed text of a file. The file is UTF-8, or UTF-16 with a byte
// order mark, and has at most [MaxSize] bytes.
func ReadFile(name string) (string, error) {
	data, err := ReadBytes(name, MaxSize)
	if err != nil {
		return "", err
	}
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}):
		order = binary.LittleEndian
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		order = binary.BigEndian
	default:
		return Trim(string(data)), nil
	}
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	return Trim(string(utf16.Decode(units))), nil
}
