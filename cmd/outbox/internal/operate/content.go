package operate

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/input"
)

// content is a message's content in the JSON output of find, parked and show.
type content struct {
	ContentType string            `json:"content_type"`
	Headers     map[string]string `json:"headers"`
	// RawHeaders holds the stored headers if they are not a JSON object of strings.
	RawHeaders   string `json:"raw_headers,omitempty"`
	PayloadBytes int64  `json:"payload_bytes"`
	Erased       bool   `json:"erased,omitempty"`
	// PayloadSHA256 comes with the payload. It tells outbox edit what was listed.
	PayloadSHA256 string `json:"payload_sha256,omitempty"`
	// DataBase64 is the exact payload. Data repeats it, indented, if it is JSON.
	DataBase64 []byte          `json:"data_base64,omitzero"`
	Data       json.RawMessage `json:"data,omitempty"`
}

func contentOf(c outbox.Content) content {
	out := content{ContentType: c.ContentType, Headers: map[string]string{}, PayloadBytes: c.Size, DataBase64: c.Payload}
	if outbox.IsErased(c.Headers) {
		out.Erased = true
	} else if c.Headers != "" {
		err := json.Unmarshal([]byte(c.Headers), &out.Headers)
		if err != nil || out.Headers == nil {
			out.Headers, out.RawHeaders = map[string]string{}, c.Headers
		}
	}
	if c.Payload != nil {
		out.PayloadSHA256 = fmt.Sprintf("%x", sha256.Sum256(c.Payload))
	}
	if input.IsListed(c.Payload) {
		out.Data = c.Payload
	}
	return out
}

// erasedText is printed instead of the content of an erased message.
const erasedText = "(erased)"

// headerText returns the headers on one line.
func (c content) headerText() string {
	if c.Erased {
		return erasedText
	}
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(c.Headers)) {
		pairs = append(pairs, name+"="+c.Headers[name])
	}
	return cmp.Or(strings.Join(pairs, ", "), c.RawHeaders, "-")
}

// payloadText returns the payload as text, or in base64 if it is not text.
func (c content) payloadText() string {
	switch {
	case c.Erased:
		return erasedText
	case c.DataBase64 == nil:
		return "-"
	case utf8.Valid(c.DataBase64):
		return string(c.DataBase64)
	}
	return "base64:" + base64.StdEncoding.EncodeToString(c.DataBase64)
}

func payloadFlag(fs *flag.FlagSet) *bool {
	return fs.Bool("payload", false, "also print the payload, which may hold personal data")
}
