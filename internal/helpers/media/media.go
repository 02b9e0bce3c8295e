// Package media reports whether content types and payloads are JSON, and writes a payload into an event accordingly.
package media

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"strings"
	"unicode/utf8"
)

// IsJSON reports whether the content type declares JSON.
func IsJSON(contentType string) bool {
	if contentType == "application/json" {
		return true
	}
	mediaType, _, err := mime.ParseMediaType(contentType)
	if err != nil {
		return false
	}
	_, subtype, _ := strings.Cut(mediaType, "/")
	return subtype == "json" || strings.HasSuffix(subtype, "+json")
}

// CheckJSON returns an error unless the payload is JSON in UTF-8. The error names the remedy, and quotes none of the payload.
func CheckJSON(payload []byte) error {
	if !utf8.Valid(payload) || bytes.IndexByte(payload, 0) >= 0 { // UTF-16 has zero bytes
		return errors.New("save it as UTF-8")
	}
	err := json.Unmarshal(payload, new(json.RawMessage))
	syntax, ok := errors.AsType[*json.SyntaxError](err)
	if !ok {
		return err
	}
	before := payload[:syntax.Offset]
	_, wrong := utf8.DecodeLastRune(before)
	before = before[:len(before)-wrong]
	line := 1 + bytes.Count(before, []byte("\n"))
	column := 1 + utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])
	return fmt.Errorf("correct the syntax at line %d, column %d", line, column)
}
