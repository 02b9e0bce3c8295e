package postgres

import (
	"fmt"
	"regexp"
)

// A relative is a distributed database that speaks PostgreSQL's protocol. The zero value stands for PostgreSQL itself.
// No relative has transaction ids that cover all its nodes, so none can have floors.
type relative struct {
	// name is the product and its version.
	name string
	// known says how the product differs from what the engine needs.
	known string
	// beforeCache begins the remedy for a sequence's cache, if ALTER alone cannot remove it.
	beforeCache string
}

// These patterns match the result of version(). PostgreSQL's own goes on with its platform and compiler.
var (
	yugabyteVersion  = regexp.MustCompile(`^PostgreSQL [\d.]+-YB-(\S+)`)
	cockroachVersion = regexp.MustCompile(`^CockroachDB \S+ (\S+)`)
	dsqlVersion      = regexp.MustCompile(`^PostgreSQL [\d.]+$`)
)

// relativeOf identifies a server by the results of detectSQL.
func relativeOf(version string, hasDSQLView bool) relative {
	if m := yugabyteVersion.FindStringSubmatch(version); m != nil {
		return relative{
			name: "YugabyteDB " + m[1],
			known: "it needs advisory locks, ysql_sequence_cache_minval=1 and yb_enable_read_committed_isolation=true, " +
				"and lacks the column ctid, which purges and consumers use",
			beforeCache: "set ysql_sequence_cache_minval=1 on every YB-TServer, and then ",
		}
	}
	if m := cockroachVersion.FindStringSubmatch(version); m != nil {
		return relative{
			name:  "CockroachDB " + m[1],
			known: "the outbox uses PostgreSQL's advisory locks, transaction ids and column ctid, which it may lack",
		}
	}
	if hasDSQLView && dsqlVersion.MatchString(version) {
		return relative{
			name:  "Aurora DSQL",
			known: "it lacks READ COMMITTED, locks and transactions with several DDL statements, which the outbox uses",
		}
	}
	return relative{}
}

// found reports whether the server is a relative, rather than PostgreSQL.
func (r relative) found() bool { return r.name != "" }

// warning says what is known, and how to learn more.
func (r relative) warning() string {
	return fmt.Sprintf("the server is %s, on which the outbox is untested; %s: use it only if outbox conformance passes there", r.name, r.known)
}

// explain adds the warning to an error that a relative has returned.
func (r relative) explain(err error) error {
	if !r.found() || serverError(err).Code == "" {
		return err
	}
	return fmt.Errorf("%w: %s", err, r.warning())
}
