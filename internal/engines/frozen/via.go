package frozen

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// ViaHeader is the header that has a mark for each outbox that has received a message.
const ViaHeader = "originvia"

// Digest shortens an outbox's identity. Messages store the result, so it must never change.
func Digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return fmt.Sprintf("%x", sum[:8])
}

// ViaMark returns the mark that an outbox leaves on a message, or "" if the outbox has no identity. A mark
// depends on the message's id, so a new message with copied headers is no loop.
func ViaMark(identity, id string) string {
	if identity == "" {
		return ""
	}
	return Digest(identity + id)
}

// HasViaMark reports whether the header [ViaHeader] has the mark.
func HasViaMark(headers map[string]string, mark string) bool {
	return slices.Contains(strings.Fields(headers[ViaHeader]), mark)
}
