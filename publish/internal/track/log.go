package track

import (
	"context"
	"log/slog"
)

// log returns the receiver's logger, which comes with its keeper.
func (t *Tracker) log() *slog.Logger {
	if k, ok := t.Keeper.(interface{ Logger() *slog.Logger }); ok {
		return k.Logger()
	}
	return slog.New(slog.DiscardHandler)
}

// LogRepair logs that the source reads again what its group has acknowledged. The arguments are as in package slog.
func (t *Tracker) LogRepair(ctx context.Context, args ...any) {
	t.log().WarnContext(ctx, "receiver reads again: its group is ahead of the database, as after a failover or a restore", args...)
}

// LogRewind logs that the source follows its group back.
func (t *Tracker) LogRewind(ctx context.Context, args ...any) {
	t.log().InfoContext(ctx, "receiver goes back: its group is behind the database, as after a rewind or a lost acknowledgement", args...)
}

// LogTakeover logs that the source gets messages that another instance may have had.
func (t *Tracker) LogTakeover(ctx context.Context, args ...any) {
	t.log().InfoContext(ctx, "receiver takes over", args...)
}
