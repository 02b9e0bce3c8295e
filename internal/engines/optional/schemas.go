package optional

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
)

// A Lister is a [dialect.Finder] that also lists the schemas without an outbox.
type Lister interface {
	dialect.Finder
	// AllSchemas returns the schemas that the session can see, except the server's own.
	AllSchemas(ctx context.Context, db dialect.DB) ([]string, error)
}

// Caseless is an optional interface of a dialect whose users write a schema's name in either case.
type Caseless interface {
	IgnoresCase()
}
