package engine

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// A Role is a set of privileges that [dialect.Granter] gives. A producer has no Role here, because
// nothing is checked before an enqueue.
type Role int

// The roles that a program can require.
const (
	Relay Role = iota
	Operator
	Consumer
	Reader
	Subscriber
	roles
)

func (r Role) String() string {
	return [roles]string{"relay", "operator", "consumer", "reader", "subscriber"}[r]
}

// probeTimeout keeps a locked table from holding up a program that may not need it.
const probeTimeout = 3 * time.Second

// Require returns an error that matches [ErrNotReady] unless the schema is the newest, and the user has the roles'
// privileges, which no row policy voids. Once a role has passed, it costs no statement.
//
// It tries the privileges, because a catalog does not show all that a user inherits. Only the server's denial counts.
// Any other failure, such as a lock or a read-only session, leaves the question open.
func (e *Engine) Require(ctx context.Context, db dialect.DB, roles ...Role) error {
	g := e.guard
	if err := g.requireNewest(ctx, db); err != nil || e.Granter == nil {
		if e.Granter != nil && errors.Is(err, ErrNotReady) && isGuest(roles) { // the server may hide the tables from this user
			return fmt.Errorf("%w; the grants must name this user as --%s-role", err, roles[0])
		}
		return err
	}
	for _, role := range roles {
		if g.granted[role].Load() {
			continue
		}
		privileges := e.Granter.Privileges(role.String())
		lacking, answered := e.probe(ctx, db, privileges)
		if lacking != nil {
			return fmt.Errorf("%w: the user lacks %s on table %q, which the %s role needs: apply the output of `outbox schema --grants%s`, with %s",
				ErrNotReady, lacking.Verb, sqlstore.Bare(lacking.Table, g.tables), role, g.flags, roleFlags(roles))
		}
		if _, err := e.Filters(ctx, db, readTables(privileges)...); err != nil {
			return err
		}
		g.granted[role].Store(answered)
	}
	return nil
}

// readTables returns the tables that the privileges let a user read.
func readTables(privileges []dialect.Privilege) (tables []string) {
	for _, p := range privileges {
		if p.Verb == "SELECT" {
			tables = append(tables, p.Table)
		}
	}
	return tables
}

// isGuest reports whether the roles are those of another service, which --role does not grant.
func isGuest(roles []Role) bool {
	return slices.Contains(roles, Reader) || slices.Contains(roles, Subscriber)
}

// roleFlags says which flags of the grants give a user the roles.
func roleFlags(roles []Role) string {
	switch {
	case isGuest(roles):
		return fmt.Sprintf("the same role flags as before, and with this user as --%s-role", roles[0])
	case slices.Contains(roles, Operator) && len(roles) > 1: // the earlier flags may have given the operator's role to a user of its own
		return "this user as --role, because the command needs the operator's role and the service's"
	}
	return "the same role flags as before"
}

var errRollBack = errors.New("roll back")

// probe returns the first privilege that the server denies, and reports whether it got that far. It rolls
// back, because a user's trigger may fire for a statement without rows.
func (e *Engine) probe(ctx context.Context, db dialect.DB, left []dialect.Privilege) (lacking *dialect.Privilege, answered bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	s := e.SQL()
	for len(left) > 0 {
		var failure error
		_ = s.Write(ctx, db, func(tx *sql.Tx) error {
			for ; len(left) > 0; left = left[1:] {
				if _, failure = tx.ExecContext(ctx, s.Expand(left[0].Probe)); failure != nil {
					return failure
				}
			}
			return errRollBack
		})
		switch class := e.Dialect.Classify(failure); {
		case failure == nil:
			return nil, len(left) == 0
		case s.Denied(failure), class == dialect.Missing: // a server may hide a denied table
			return &left[0], true
		case class != dialect.Other:
			return nil, false
		}
		left = left[1:] // a setting or a trigger refuses this probe alone
	}
	return nil, true
}
