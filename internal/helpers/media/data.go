package media

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"
)

// AppendData appends a comma and the member of a JSON CloudEvent that holds the payload: data for JSON, and
// data_base64 for anything else. It appends nothing for a nil payload, and never a line break.
func AppendData(dst []byte, contentType string, payload []byte) []byte {
	switch {
	case payload == nil:
		return dst
	case IsJSON(contentType) && utf8.Valid(payload) && json.Valid(payload):
		dst = append(dst, `,"data":`...)
		if !bytes.ContainsAny(payload, "\r\n") {
			return append(dst, payload...)
		}
		line := bytes.NewBuffer(dst)
		_ = json.Compact(line, payload) // cannot fail: the payload is valid JSON
		return line.Bytes()
	default:
		dst = append(dst, `,"data_base64":"`...)
		dst = base64.StdEncoding.AppendEncode(dst, payload)
		return append(dst, '"')
	}
}
