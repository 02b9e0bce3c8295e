package redis

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/receive"
)

// blockFor is how long a read waits for a new entry.
const blockFor = time.Second

// anonymous is the consumer name of an outbox without an identity, and of older releases.
const anonymous = "outbox"

// group is a consumer group of one stream. Its methods are the commands that a source sends.
type group struct {
	client       redis.UniversalClient
	stream, name string
	member       string    // the consumer name of all instances, so that restarts leave no consumers behind
	start        time.Time // where the group begins if it is new
	memory       receive.Memory
	blind        func(error) // warns that the user may not look for losses
}

// ensure creates the stream and the group if they are missing. It looks first, because a server
// that is out of memory refuses XGROUP CREATE.
func (g *group) ensure(ctx context.Context) error {
	past := g.memory.Past() // ask first: another instance may be about to create the group and catch up
	_, err := g.pending(ctx, "+", 1)
	if code(err) != "NOGROUP" {
		return err
	}
	start, after := g.start, "0"
	if !past.Resume.IsZero() {
		if start, err = g.restart(ctx, past); err != nil {
			return err
		}
	} else if past.Joined {
		if err := g.memory.Lost(ctx, loss.VanishedEarly(g.stream, g.String())); err != nil {
			return err
		}
	}
	if ms := start.UnixMilli(); ms > 0 { // an entry's id begins with its time
		after = fmt.Sprintf("%d-%d", ms-1, uint64(math.MaxUint64))
	}
	if err = g.client.XGroupCreateMkStream(ctx, g.stream, g.name, after).Err(); code(err) == "BUSYGROUP" {
		return nil
	}
	return err
}

func (g *group) String() string { return fmt.Sprintf("group %q", g.name) }

// read takes up to count entries that no instance has read.
func (g *group) read(ctx context.Context, count int, block bool) ([]record, error) {
	args := []any{"xreadgroup", "group", g.name, g.member, "count", count}
	if block {
		args = append(args, "block", blockFor.Milliseconds())
	}
	answer, err := g.do(ctx, len(args)+1, append(args, "streams", g.stream, ">")...)
	if err == redis.Nil { //nolint:errorlint // only the command's own Nil means that there is no entry
		return nil, nil
	}
	return records(element(element(answer, 0), 1)), err
}

// pending lists the oldest entries up to the id last that any instance has read and none has acknowledged.
func (g *group) pending(ctx context.Context, last string, count int64) ([]redis.XPendingExt, error) {
	return g.client.XPendingExt(ctx, &redis.XPendingExtArgs{Stream: g.stream, Group: g.name, Start: "-", End: last, Count: count}).Result()
}

// fetch returns the entries with these ids, except those that were deleted.
func (g *group) fetch(ctx context.Context, ids []string) (found []record, err error) {
	pipe := g.client.Pipeline()
	cmds := make([]*redis.Cmd, len(ids))
	for i, id := range ids {
		cmds[i] = pipe.Do(ctx, "xrange", g.stream, id, id)
	}
	_, err = pipe.Exec(ctx)
	for _, cmd := range cmds {
		found = append(found, records(cmd.Val())...)
	}
	return found, err
}

func (g *group) ack(ctx context.Context, ids []string) error {
	return g.client.XAck(ctx, g.stream, g.name, ids...).Err()
}

// waiting counts the entries that are unread or pending, or returns -1. Redis does not know the first number before
// version 7, or after some deletions.
func (g *group) waiting(ctx context.Context) (int64, error) {
	info, err := g.info(ctx)
	if lag, known := info["lag"].(int64); known {
		pending, _ := info["pending"].(int64)
		return pending + lag, nil
	}
	return -1, err
}

// info returns what XINFO GROUPS says about the group.
func (g *group) info(ctx context.Context) (map[any]any, error) {
	answer, err := g.do(ctx, 2, "xinfo", "groups", g.stream)
	for _, group := range list(answer) {
		if info := fields(group); info["name"] == g.name {
			return info, nil
		}
	}
	return nil, err
}

// do runs a command that has its key at the given index. The client's typed commands lose the order of fields, and repeated ones.
func (g *group) do(ctx context.Context, key int, args ...any) (any, error) {
	cmd := redis.NewCmd(ctx, args...)
	cmd.SetFirstKeyPos(int8(key)) //nolint:gosec // the commands are short
	_ = g.client.Process(ctx, cmd)
	return cmd.Result()
}

// explain adds the stream and the remedy to an error.
func (g *group) explain(err error) error {
	remedy := ""
	switch code(err) {
	case "NOPERM":
		remedy = ": grant it with ACL SETUSER"
	case "WRONGTYPE":
		remedy = ": the key is not a stream: correct its name"
	case "MOVED", "ASK":
		if _, cluster := g.client.(*redis.ClusterClient); !cluster {
			remedy = ": the server is part of a Redis Cluster: add cluster=true to the URL, or use NewClusterSource"
		}
	case "READONLY":
		remedy = ": connect to the master"
	}
	if strings.HasSuffix(err.Error(), redis.Nil.Error()) { // Sentinel's answer
		remedy = ": check the master's name"
	}
	return fmt.Errorf("redis source: stream %q: %w%s", g.stream, err, remedy)
}
