package receive

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/reserved"
)

// maxMarks bounds the header [reserved.Via], and so the longest loop that a receiver sees.
const maxMarks = 16

var errLoop = errors.New("it has come back to an outbox that it had left: publish this outbox's messages somewhere else, and discard this copy")

// identify reads the outbox's identity, if it has one.
func (r *Receiver) identify(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found, err := r.outbox.Inspect(ctx)
	switch {
	case err != nil || found.Version == 0: // ask again when the tables are there
	case found.Identity == "":
		r.identity.Store(new(""))
	default:
		r.identity.Store(new(digest(found.Identity)))
	}
	return err
}

// shortIdentity returns the digest of the outbox's identity, or "".
func (r *Receiver) shortIdentity() string { return *cmp.Or(r.identity.Load(), new("")) }

func digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return fmt.Sprintf("%x", sum[:8])
}

// viaMark returns the mark that an outbox leaves on a message, or "" if the outbox has no identity. A mark
// depends on the message's id, so a new message with copied headers is no loop.
func viaMark(identity string, id uuid.UUID) string {
	if identity == "" {
		return ""
	}
	return digest(identity + id.String())
}

func hasViaMark(headers map[string]string, mark string) bool {
	return slices.Contains(strings.Fields(headers[reserved.Via]), mark)
}

func addViaMark(headers map[string]string, mark string) {
	if mark == "" {
		return
	}
	marks := append(strings.Fields(headers[reserved.Via]), mark)
	headers[reserved.Via] = strings.Join(lastN(marks, maxMarks), " ")
}

// lastN returns the last n elements of s, or all if it has fewer.
func lastN[E any](s []E, n int) []E {
	return s[max(0, len(s)-n):]
}
