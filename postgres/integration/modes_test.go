package integration_test

import "testing"

// every lists pgx's query modes.
var every = []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"}

// TestModes runs every operation in every mode of pgx.
func TestModes(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for _, mode := range every {
			t.Run(mode, func(t *testing.T) {
				g := unmigrated(t, with(f.DSN, "default_query_exec_mode", mode))
				g.Migrate()
				g.everything()
			})
		}
	})
}
