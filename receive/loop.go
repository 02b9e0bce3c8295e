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

// mostMarks bounds the header [reserved.Via], and so the longest loop that a receiver sees.
const mostMarks = 16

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

// visit adds an outbox's mark to a message's headers, and reports whether it was there already. A mark
// depends on the message's id, so a new message with copied headers is no loop.
func visit(headers map[string]string, identity string, id uuid.UUID) (again bool) {
	if identity == "" {
		return false
	}
	mark, marks := digest(identity+id.String()), strings.Fields(headers[reserved.Via])
	headers[reserved.Via] = strings.Join(append(marks[max(0, len(marks)-mostMarks+1):], mark), " ")
	return slices.Contains(marks, mark)
}
