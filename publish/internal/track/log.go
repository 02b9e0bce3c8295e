package track

import (
	"context"
	"log/slog"
)

// Log returns the receiver's logger, which comes with its keeper.
func (t *Tracker) Log() *slog.Logger {
	if k, ok := t.Keeper.(interface{ Logger() *slog.Logger }); ok {
		return k.Logger()
	}
	return slog.New(slog.DiscardHandler)
}

// LogExistingGroup logs that a new consumer starts where it has found its group. The command deletes that group.
func (t *Tracker) LogExistingGroup(ctx context.Context, command string, args ...any) {
	remedy := "to get the earlier messages, give the consumer another name, as docs/consume/rebuilding.md says; " +
		"once no consumer uses the group, delete it with `" + command + "`"
	t.Log().With(args...).WarnContext(ctx, "this new consumer's group already exists: it starts where the group is, whatever its start setting, and gets no earlier message",
		"remedy", remedy)
}

// LogRepair logs that the source reads again what its group has acknowledged. The arguments are as in package slog.
func (t *Tracker) LogRepair(ctx context.Context, args ...any) {
	t.Log().WarnContext(ctx, "receiver reads again: its group is ahead of the database, as after a failover or a restore", args...)
}

// LogRewind logs that the source follows its group back.
func (t *Tracker) LogRewind(ctx context.Context, args ...any) {
	t.Log().InfoContext(ctx, "receiver goes back: its group is behind the database, as after a rewind or a lost acknowledgement", args...)
}

// LogTakeover logs that the source gets messages that another instance may have had.
func (t *Tracker) LogTakeover(ctx context.Context, args ...any) {
	t.Log().InfoContext(ctx, "receiver takes over", args...)
}
