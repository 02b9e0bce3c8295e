package oracle_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/oracle"
)

func TestConformance(t *testing.T) {
	long.Skip(t)
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		conformance.Run(t, target(t, server))
	})
}

// TestConformanceOddNames runs the suite with names that need quoting. Oracle allows no double
// quote in a name.
func TestConformanceOddNames(t *testing.T) {
	long.Skip(t)
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		needsOracle(t, server.DSN, "it passes quoted names on unread, so TestNames shows as much")
		odd := target(t, server)
		odd.Short = true
		odd.Place = place(server, "Odd x ", "order")
		conformance.Run(t, odd)
	})
}

// place gives each scenario a schema of its own, named after its suffix.
func place(server *containers.Server, schema, prefix string) func(context.Context, *conformance.Target, string) (func(context.Context) error, error) {
	return func(ctx context.Context, own *conformance.Target, suffix string) (func(context.Context) error, error) {
		own.Schema, own.Prefix = schema+suffix, prefix
		admin, err := open(server.DSN)
		if err != nil {
			return nil, err
		}
		if err := makeUser(ctx, admin, quote(own.Schema), "p"+storetest.Random()); err != nil {
			return nil, errors.Join(err, admin.Close())
		}
		return func(ctx context.Context) error {
			return errors.Join(dropUser(ctx, admin, quote(own.Schema)), admin.Close())
		}, nil
	}
}

// oddSession has the least favourable settings: case-insensitive comparison, one snapshot per
// transaction, and unusual time and number formats.
var oddSession = []string{
	"NLS_COMP = LINGUISTIC", "NLS_SORT = BINARY_CI", "ISOLATION_LEVEL = SERIALIZABLE", "TIME_ZONE = '+05:30'",
	"NLS_NUMERIC_CHARACTERS = ',.'", "NLS_TERRITORY = GERMANY", "NLS_DATE_FORMAT = 'DD-MON-RR'",
}

// TestConformanceOddOptions runs the suite with oddSession.
func TestConformanceOddOptions(t *testing.T) {
	long.Skip(t)
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		needsOracle(t, server.DSN, "it has no NLS settings")
		odd := target(t, server)
		odd.Short = true
		odd.Open = func(context.Context) (*sql.DB, error) { return openRetrying(server.DSN, oddSession...) }
		// Other connections use default sessions.
		odd.As, odd.Network = nil, nil
		conformance.Run(t, odd)
	})
}

func target(t *testing.T, server *containers.Server) conformance.Target {
	t.Helper()
	dsn := server.DSN
	u := parsed(dsn)
	through := func(addr string) string {
		other := *u
		other.Host = addr
		return other.String()
	}
	target := conformance.Target{
		Dialect: oracle.New(),
		Open:    func(context.Context) (*sql.DB, error) { return open(dsn) },
		As:      as(t, server),
		Place:   place(server, "conformance_", "outbox"),
		Source:  dsn,
		Network: &conformance.Network{
			Address: net.JoinHostPort(u.Hostname(), port(u)),
			Open:    func(_ context.Context, addr string) (*sql.DB, error) { return open(through(addr)) },
			Source:  through,
		},
	}
	for _, zone := range []string{"'+00:00'", "'Europe/Berlin'", "'America/New_York'", "'Asia/Tokyo'"} {
		target.Zones = append(target.Zones, func(context.Context) (*sql.DB, error) {
			return open(dsn, "TIME_ZONE = "+zone)
		})
	}
	if server.CanRestart() {
		target.Stop, target.Start, target.Kill = server.Stop, server.Start, server.Kill
	}
	return target
}

func port(u *url.URL) string {
	if p := u.Port(); p != "" {
		return p
	}
	if isStandIn(u.Scheme) {
		return "5432"
	}
	return "1521"
}

// reopen opens the server in a child process of the suite.
func reopen(dsn string) (dialect.Dialect, *sql.DB, error) {
	db, err := open(dsn)
	return oracle.New(), db, err
}

// as creates users with only the privileges of schema/grants.sql, one for each set of roles
// that a scenario needs.
func as(t *testing.T, server *containers.Server) func(context.Context, dialect.Tables, ...conformance.Role) (*sql.DB, error) {
	t.Helper()
	password := "p" + storetest.Random()
	var one sync.Mutex
	users := make(map[string]bool)
	t.Cleanup(func() {
		db, err := open(server.DSN)
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = db.Close() }()
		for user := range users {
			if err := dropUser(context.Background(), db, quote(user)); err != nil {
				t.Error(err)
			}
		}
	})
	return func(ctx context.Context, tables dialect.Tables, roles ...conformance.Role) (*sql.DB, error) {
		one.Lock()
		defer one.Unlock()
		admin, err := open(server.DSN)
		if err != nil {
			return nil, err
		}
		defer admin.Close()
		user := "T" + password
		for _, role := range roles {
			user += string(role)[:1]
		}
		if !users[user] {
			if _, err := admin.ExecContext(ctx, "CREATE USER "+quote(user)+" IDENTIFIED BY "+password); err != nil {
				return nil, err
			}
			users[user] = true
			if _, err := admin.ExecContext(ctx, "GRANT CREATE SESSION TO "+quote(user)); err != nil {
				return nil, err
			}
		}
		for grant := range strings.SplitSeq(grantsOf(tables), ";\n") {
			grant = grant[max(0, strings.Index(grant, "GRANT ")):]
			for _, role := range roles {
				if before, found := strings.CutSuffix(grant, " TO outbox_"+string(role)); found {
					if _, err := admin.ExecContext(ctx, before+" TO "+quote(user)); err != nil {
						return nil, err
					}
				}
			}
		}
		return open(withUser(server.DSN, user, password))
	}
}

func grantsOf(tables dialect.Tables) string {
	store, err := oracle.New().Bind(tables)
	if err != nil {
		panic(err) // the suite has bound them
	}
	return store.(dialect.Granter).Grants() //nolint:forcetypeassert // the engine has users
}
