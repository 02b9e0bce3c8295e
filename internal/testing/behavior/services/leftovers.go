package main

import (
	"context"
	"slices"
)

// sessionQueries lists a session's state, by engine.
var sessionQueries = map[string]struct{ settings, locks string }{
	"postgres": {
		settings: `SELECT name || '=' || setting FROM pg_settings WHERE source = 'session'
			UNION ALL SELECT 'LISTEN ' || pg_listening_channels()
			UNION ALL SELECT 'TEMPORARY ' || relname FROM pg_class WHERE relnamespace = pg_my_temp_schema()`,
		locks: `SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()`,
	},
	"mysql": {
		settings: `SELECT CONCAT(variable_name, '=', s.variable_value)
			FROM performance_schema.session_variables AS s JOIN performance_schema.global_variables AS g USING (variable_name)
			WHERE s.variable_value <> g.variable_value AND variable_name NOT LIKE 'gtid%'
			UNION ALL SELECT CONCAT('@', variable_name) FROM performance_schema.user_variables_by_thread
			WHERE thread_id = PS_CURRENT_THREAD_ID() AND variable_value IS NOT NULL`,
		locks: `SELECT RELEASE_ALL_LOCKS()`,
	},
}

// settings returns the settings and variables of one session.
func (a *app) settings(ctx context.Context) []string {
	return column(a.db.QueryContext(ctx, sessionQueries[a.dialect.Name()].settings))
}

// idle returns the number of idle sessions in the pool.
func (a *app) idle() int {
	if a.pgx != nil {
		return int(a.pgx.Stat().IdleConns())
	}
	return a.db.Stats().Idle
}

// reportLeftovers reports what the outbox has left on the pool. before holds the settings of a new session.
func (a *app) reportLeftovers(ctx context.Context, before []string) {
	await("every session to return to the pool", func() bool {
		// A canceled statement can leave a closed session among the idle ones.
		open := a.wire.opened.Load() - a.wire.closed.Load()
		return a.db.Stats().InUse == 0 && open <= int64(a.idle())
	})
	report("limit of the pool", a.db.Stats().MaxOpenConnections)
	a.db.SetMaxOpenConns(0) // a pgxpool may have more sessions than this limit, and the loop holds them all
	queries := sessionQueries[a.dialect.Name()]
	var settings []string
	locked := false
	for range a.idle() {
		conn := must(a.db.Conn(ctx))
		defer conn.Close() // not before the end, so that each turn gets another session
		settings = append(settings, column(conn.QueryContext(ctx, queries.settings))...)
		var locks int
		check(conn.QueryRowContext(ctx, queries.locks).Scan(&locks))
		locked = locked || locks > 0
	}
	settings = slices.DeleteFunc(settings, func(s string) bool { return slices.Contains(before, s) })
	slices.Sort(settings)
	report("settings left", slices.Compact(settings))
	report("locks left", locked)
}

// reportSessions reports how many sessions the pool has opened. With a relay, that depends on timing.
func (a *app) reportSessions() { report("sessions opened", a.wire.opened.Load()) }
