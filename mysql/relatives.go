package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// A relative is a distributed database that speaks MySQL's protocol. The zero value stands for MySQL and MariaDB.
type relative struct {
	// name is the product and its version.
	name string
	// refusal, if not nil, says how the product would break a guarantee.
	refusal error
	// warning says what is known of a product that may work.
	warning string
}

const (
	// relativeSQL reads variables, because Vitess answers those itself. It may pass VERSION() on to MySQL.
	relativeSQL = `SELECT DATABASE(), @@version, @@version_comment`
	// shardsSQL returns a row "keyspace/shard" for each shard. Only Vitess understands it.
	shardsSQL = `SHOW VITESS_SHARDS`
)

// These patterns match @@version or @@version_comment. Both products let an operator replace the version.
var (
	tidbMark   = regexp.MustCompile(`^[\d.]+-TiDB\b|^TiDB Server\b`)
	vitessMark = regexp.MustCompile(`^[\d.]+-(?i:Vitess|PlanetScale)\b|^Version: .* \(Git revision .* branch '`)
)

// identify asks the server which relative it is. After an error, it returns what it has learned so far.
func (s *store) identify(ctx context.Context, tx *sql.Tx) (relative, error) {
	var database, comment sql.Null[string]
	var version string
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&database, &version, &comment}, relativeSQL); err != nil {
		return relative{}, err
	}
	switch {
	case tidbMark.MatchString(version), tidbMark.MatchString(comment.V):
		return tidb(version), nil
	case vitessMark.MatchString(version), vitessMark.MatchString(comment.V):
		shards, err := sqlstore.Query(ctx, tx, sqlstore.One[string], shardsSQL)
		return vitess(version, cmp.Or(s.tables.Schema, database.V), shards), err
	}
	return relative{}, nil
}

// tidb describes TiDB. By default its AUTO_INCREMENT also does not rise across servers, which would reorder keys.
func tidb(version string) relative {
	return relative{
		name: "TiDB " + version,
		refusal: fmt.Errorf("the server is TiDB (%s), which accepts SKIP LOCKED but locks nothing, so two relays would own a lane: "+
			"use MySQL or MariaDB", version),
	}
}

// vitess describes Vitess. It refuses only a keyspace that is known to have several shards.
func vitess(version, database string, shards []string) relative {
	r := relative{name: "Vitess " + version}
	if keyspace, n := keyspaceOf(database, shards); n > 1 {
		r.refusal = fmt.Errorf("the server is Vitess (%s) and keyspace %s has %d shards, where JSON_TABLE is refused, "+
			"so a relay would publish messages again and again without settling them: "+
			"keep the outbox and the business tables in one unsharded keyspace", version, quote(keyspace), n)
		return r
	}
	r.warning = fmt.Sprintf("the server is Vitess (%s), on which the outbox is untested; the outbox and the business tables must share "+
		"one unsharded keyspace, and relays need a pool of their own, because a session keeps its last isolation level: "+
		"use it only if outbox conformance passes there", version)
	return r
}

// keyspaceOf returns the keyspace that a database name such as "shop@primary" selects, and its number of shards. The
// number is 0 if the name selects a single shard, or leaves a choice of keyspaces.
func keyspaceOf(database string, shards []string) (keyspace string, n int) {
	counts := make(map[string]int)
	var last string
	for _, shard := range shards {
		last, _, _ = strings.Cut(shard, "/")
		counts[last]++
	}
	keyspace, _, _ = strings.Cut(database, "@")
	if keyspace == "" && len(counts) == 1 {
		keyspace = last
	}
	return keyspace, counts[keyspace]
}

// found reports whether the server is a relative, rather than MySQL or MariaDB.
func (r relative) found() bool { return r.name != "" }

// explain adds the warning to an error that a relative has returned.
func (r relative) explain(err error) error {
	_, fromServer := errors.AsType[*mysql.MySQLError](err)
	if !fromServer || r.warning == "" {
		return err
	}
	return fmt.Errorf("%w: %s", err, r.warning)
}
