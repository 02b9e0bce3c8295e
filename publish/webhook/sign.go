package webhook

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// ErrNotVerified matches the error of [Verify] when it rejects a request.
var ErrNotVerified = errors.New("request is not verified")

// DefaultTolerance is how far a request's timestamp may differ from the local clock by default.
const DefaultTolerance = 5 * time.Minute

// Verify checks that a request was signed with one of the secrets and is no older than
// tolerance; 0 means [DefaultTolerance]. The body must be exactly as received. A recorded
// request passes again within the tolerance, so remove duplicates by message id. An error other
// than [ErrNotVerified] means that the secrets are invalid.
//
// For ed25519 signatures pass the public key: whpk_ and the base64 of its 32 bytes.
func Verify(header http.Header, body []byte, tolerance time.Duration, secrets ...string) error {
	keys, err := decodeSecrets(secrets)
	if err == nil && len(keys) == 0 {
		err = errors.New("there is no secret")
	}
	if err != nil {
		return fmt.Errorf("webhook: %w", err)
	}
	return verify(header, body, tolerance, keys)
}

func verify(header http.Header, body []byte, tolerance time.Duration, keys []key) error {
	if tolerance == 0 {
		tolerance = DefaultTolerance
	}
	id, timestamp := header.Get(idHeader), header.Get(timestampHeader)
	seconds, err := strconv.ParseInt(timestamp, 10, 64)
	if id == "" || err != nil {
		return fmt.Errorf("webhook: %w: webhook-id or webhook-timestamp is missing or cannot be read", ErrNotVerified)
	}
	if age := time.Since(time.Unix(seconds, 0)); age > tolerance || age < -tolerance {
		return fmt.Errorf("webhook: %w: webhook-timestamp is further from this machine's clock than %v", ErrNotVerified, tolerance)
	}
	content, all := signedContent(id, timestamp, body), strings.Fields(header.Get(signatureHeader))
	for _, k := range keys {
		if k.verify(content, all) {
			return nil
		}
	}
	return fmt.Errorf("webhook: %w: no webhook-signature matches", ErrNotVerified)
}

func signedContent(id, timestamp string, body []byte) []byte {
	return append([]byte(id+"."+timestamp+"."), body...)
}

// signatures returns the header value, with one signature per key.
func signatures(keys []key, id, timestamp string, body []byte) string {
	content := signedContent(id, timestamp, body)
	all := make([]string, len(keys))
	for i, k := range keys {
		all[i] = k.sign(content)
	}
	return strings.Join(all, " ")
}
