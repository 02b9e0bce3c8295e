package postgres_test

import (
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/outbox-suite/outbox/postgres"
)

// TestArraysCostPgxNothing checks that pgx allocates about as little for a portable array as for a plain slice.
func TestArraysCostPgxNothing(t *testing.T) {
	types, buffer := pgtype.NewMap(), make([]byte, 0, 1<<16)
	for oid, plain := range map[uint32]any{
		pgtype.Int8ArrayOID:  slices.Repeat([]int64{1 << 40}, 1000),
		pgtype.TextArrayOID:  slices.Repeat([]string{"text"}, 1000),
		pgtype.ByteaArrayOID: slices.Repeat([][]byte{{1}}, 1000),
		pgtype.UUIDArrayOID:  slices.Repeat([]pgtype.UUID{{Valid: true}}, 1000),
	} {
		allocations := func(arg any) float64 {
			return testing.AllocsPerRun(10, func() {
				if _, err := types.Encode(oid, pgtype.BinaryFormatCode, arg, buffer); err != nil {
					t.Fatal(err)
				}
			})
		}
		if got, want := allocations(postgres.Portable([]any{plain})[0]), allocations(plain); got > want+10 {
			t.Errorf("%T: a portable array takes %v allocations, want at most 10 more than a plain slice's %v", plain, got, want)
		}
	}
}
