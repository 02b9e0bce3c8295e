package postgres

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
)

// If a client's machine vanishes, the server keeps its transaction and locks until TCP gives up, which takes hours. So
// each statement that can come first in a consumer's transaction also sets a bound for it. That adds no round trip.
//
// The bound is the deadline of the transaction's context. A living client rolls back by then, so the server cuts off
// no slow handler, as a fixed bound would. The timeouts do not end a session that is stuck in the middle of a large
// statement or result; that lasts until TCP gives up.

var _ optional.Bounder = (*store)(nil)

const (
	// timeouts bound a transaction that has a deadline. Without statement_timeout, lost transactions that wait for one
	// row would get it in turn, and each would then idle for the whole time.
	timeouts = "{idle_in_transaction_session_timeout,statement_timeout}"
	// margin lets the client's own deadline come first.
	margin = 5 * time.Second
	// longestTimeout is the most that the server accepts.
	longestTimeout = math.MaxInt32 * time.Millisecond

	// keepalives bound a transaction without a deadline, which may take as long as it likes while its client lives.
	keepalives = "{tcp_keepalives_idle,tcp_keepalives_interval}"
	// probeEvery makes Linux give up after a minute, because it sends nine probes.
	probeEvery = "6s"
)

// boundSQL lowers settings to a duration until the transaction ends. The condition is always true. The server
// evaluates it once, even if the query has no rows.
const boundSQL = `
WHERE (SELECT count(set_config(s.name, $%[2]d::text, true)) FROM unnest($%[1]d::text::text[]) AS s (name)
    WHERE current_setting(s.name) = '0' OR current_setting(s.name)::interval > $%[2]d::text::interval) IS NOT NULL`

// withBound extends a query that has n arguments and ends in its FROM clause. Get its arguments from [boundArgs].
func withBound(query string, n int) string {
	return query + fmt.Sprintf(boundSQL, n+1, n+2)
}

// boundArgs appends the arguments of boundSQL. They change no setting in a caller's transaction.
func boundArgs(ctx context.Context, args ...any) []any {
	left, own := sqltx.Owned(ctx)
	if !own {
		return append(args, "{}", "0")
	}
	if left > longestTimeout-margin {
		return append(args, keepalives, probeEvery)
	}
	timeout := left + margin
	return append(args, timeouts, strconv.FormatInt(timeout.Milliseconds(), 10)+"ms")
}

// Unbounded implements [optional.Bounder].
func (*store) Unbounded(context.Context, dialect.DB) (why string, err error) { return "", nil }
