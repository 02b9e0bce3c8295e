package mysql

import (
	"context"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
)

var _ optional.Bounder = (*store)(nil)

// Unbounded implements [optional.Bounder]. The bound is a setting of the session, so only [Open] sets it.
func (*store) Unbounded(ctx context.Context, db dialect.DB) (why string, err error) {
	var seconds int64
	err = db.QueryRowContext(ctx, "SELECT @@SESSION.wait_timeout").Scan(&seconds)
	if err != nil || seconds <= 60 {
		return "", err
	}
	return fmt.Sprintf("wait_timeout lets a lost client keep its locks for %d s: set wait_timeout=60 in the DSN", seconds), nil
}
