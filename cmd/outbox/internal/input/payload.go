package input

import (
	"bytes"
	"encoding/hex"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/internal/helpers/media"
)

// Payload returns the payload in a file that is to replace old. Editors and shells add byte order marks or write
// UTF-16 unasked. Payload undoes that for JSON, and refuses it for other text. Anything else stays as it is.
func Payload(file []byte, contentType string, old []byte) ([]byte, error) {
	if media.IsJSON(contentType) {
		text := plainText(file)
		if media.CheckJSON(text) == nil || media.CheckJSON(old) == nil {
			return text, nil
		}
		return file, nil // JSON is only the default content type
	}
	contentType = strings.ToLower(contentType)
	isText := strings.HasPrefix(contentType, "text/") || strings.Contains(contentType, "xml")
	if isText && isPlain(old) && !isPlain(file) {
		return nil, errors.New("the file has another encoding than the old payload: save it as UTF-8 without a byte order mark")
	}
	return file, nil
}

// Lists reports whether a file is a listing of the payload with this hash.
func Lists(file, hash []byte) bool {
	text := string(plainText(file))
	return strings.Contains(text, `"payload_sha256"`) && strings.Contains(text, hex.EncodeToString(hash))
}

// plainText returns the file as UTF-8 without a byte order mark, or unchanged if it cannot.
func plainText(file []byte) []byte {
	text, err := Text(file)
	if err != nil {
		return file
	}
	return text
}

// isPlain reports whether text is UTF-8 without a byte order mark. A zero byte is a sign of UTF-16.
func isPlain(text []byte) bool {
	return utf8.Valid(text) && !bytes.HasPrefix(text, []byte(byteOrderMark)) && !bytes.ContainsRune(text, 0)
}
