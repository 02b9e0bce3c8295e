package integration_test

import "testing"

// TestBatchCost runs in the gate, unlike TestStore.
func TestBatchCost(t *testing.T) {
	f := unmigrated(t, standIn(t))
	f.Migrate()
	f.CheckBatchCost()
}

// TestOpenRows runs in the gate too, because the driver hangs if a statement follows open rows.
func TestOpenRows(t *testing.T) {
	f := unmigrated(t, standIn(t))
	f.Migrate()
	f.CheckOpenRows()
}
