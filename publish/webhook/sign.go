package webhook

import (
	"crypto/sha256"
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
// For ed25519 signatures pass the public key: whpk_ and the base64 of its 32 bytes. Verify checks the version v1a,
// which a [Publisher] always sends. A [Source] can check v2a instead.
func Verify(header http.Header, body []byte, tolerance time.Duration, secrets ...string) error {
	keys, err := decodeSecrets(secrets)
	if err == nil && len(keys) == 0 {
		err = errors.New("there is no secret")
	}
	if err != nil {
		return fmt.Errorf("webhook: %w", err)
	}
	return verify(header, body, tolerance, keys, "")
}

func verify(header http.Header, body []byte, tolerance time.Duration, keys []key, endpointID string) error {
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
	c, all := signedContent(endpointID, id, timestamp, body), strings.Fields(header.Get(signatureHeader))
	for _, k := range keys {
		if k.verify(c, all) {
			return nil
		}
	}
	return fmt.Errorf("webhook: %w: no webhook-signature matches: compare both sides' keys, and for ed25519 their endpoint ids", ErrNotVerified)
}

// content is what a request's signatures cover.
type content struct {
	endpointID string // only v2a covers it; may be empty
	text       []byte
}

func signedContent(endpointID, id, timestamp string, body []byte) content {
	return content{endpointID, append([]byte(id+"."+timestamp+"."), body...)}
}

// digest returns what v2a signs.
func (c content) digest() []byte {
	h := sha256.New()
	h.Write([]byte(c.endpointID + "."))
	h.Write(c.text)
	return h.Sum(nil)
}

// checkEndpointID refuses an id that v2a cannot carry. The name is that of its setting.
func checkEndpointID(name, id string) error {
	if strings.Contains(id, ".") {
		return fmt.Errorf("%s has a dot, which separates the parts of a signature: choose an id without one", name)
	}
	return nil
}

// A signer signs the requests to one endpoint.
type signer struct {
	keys       []key
	endpointID string
	own        func(http.Header, []byte) error // Endpoint.Sign; may be nil
}

// sign adds the signatures to the header of a request that is otherwise complete.
func (s signer) sign(h http.Header, body []byte) error {
	if len(s.keys) > 0 {
		c := signedContent(s.endpointID, h.Get(idHeader), h.Get(timestampHeader), body)
		var all []string
		for _, k := range s.keys {
			all = append(all, k.sign(c)...)
		}
		h.Set(signatureHeader, strings.Join(all, " "))
	}
	if s.own == nil {
		return nil
	}
	return s.own(h, body)
}
