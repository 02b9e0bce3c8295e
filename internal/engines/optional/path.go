package optional

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
)

// A Searcher is a store whose server looks for a name in several schemas.
type Searcher interface {
	// Path returns the schemas that a session searches, in order, whether they exist or not.
	// The site is the same for all sessions of a database.
	Path(ctx context.Context, db dialect.DB) (site string, schemas []string, err error)
}
