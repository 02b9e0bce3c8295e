package receive

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

// maxMarks bounds the header [frozen.ViaHeader], and so the longest loop that a receiver sees.
const maxMarks = 16

var errLoop = errors.New("it has come back to an outbox that it had left: publish this outbox's messages somewhere else, and discard this copy")

// identify reads the outbox's identity, if it has one.
func (r *Receiver) identify(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found, err := r.outbox.Inspect(ctx)
	if err == nil {
		r.noteIdentity(found)
	}
	return err
}

func (r *Receiver) noteIdentity(found dialect.Inspection) {
	switch {
	case found.Version == 0: // ask again when the tables are there
	case found.Identity == "":
		r.identity.Store(new(""))
	default:
		r.identity.Store(new(frozen.Digest(found.Identity)))
	}
}

// shortIdentity returns the digest of the outbox's identity, or "".
func (r *Receiver) shortIdentity() string { return *cmp.Or(r.identity.Load(), new("")) }

func addViaMark(headers map[string]string, mark string) {
	if mark == "" {
		return
	}
	marks := append(strings.Fields(headers[frozen.ViaHeader]), mark)
	headers[frozen.ViaHeader] = strings.Join(lastN(marks, maxMarks), " ")
}

// lastN returns the last n elements of s, or all if it has fewer.
func lastN[E any](s []E, n int) []E {
	return s[max(0, len(s)-n):]
}
