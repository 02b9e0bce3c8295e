package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"
)

// This file keeps messages from a server that says that it would lose them.
//
// A restart, a failover or CONFIG SET can change the settings at any time. So each batch asks for them behind its
// entries, on the same connection. A server that has not passed that check is also asked first, or each retry would add a copy.

// errVolatile ends the error about a server's settings.
var errVolatile = errors.New("accept the risk with volatile=true in the URL (Config.Volatile)")

// A standing is what a server has last said of its settings.
type standing int

const (
	doubtful standing = iota // it was never asked, or it evicts
	logless                  // it has had no complete append-only file
	trusted
)

// standingOf returns the standing of a server.
func (p *Publisher) standingOf(server *redis.Client) standing {
	stored, _ := p.standings.Load(server.Options().Addr)
	s, _ := stored.(standing)
	return s
}

// vet returns why a server that is not trusted must get no entries, or nil.
func (p *Publisher) vet(ctx context.Context, server *redis.Client) error {
	if p.cfg.Volatile || p.standingOf(server) == trusted {
		return nil
	}
	pipe := server.Pipeline()
	verdict := p.askSettings(ctx, server, pipe)
	_, failed := pipe.Exec(ctx)
	return verdict(failed)
}

// askSettings adds the questions to a pipeline. Call verdict with the pipeline's error.
func (p *Publisher) askSettings(ctx context.Context, server *redis.Client, pipe redis.Pipeliner) (verdict func(failed error) error) {
	if p.cfg.Volatile {
		return func(error) error { return nil }
	}
	cmds := []*redis.Cmd{pipe.Do(ctx, "info", "persistence"), pipe.Do(ctx, "info", "memory")} // Redis 6 takes one section at a time
	return func(failed error) error {
		var said info
		for _, cmd := range cmds {
			answer, err := result(cmd, failed)
			if err != nil && code(err) == "" { // a refusal is no evidence
				return err
			}
			text, _ := answer.(string)
			said += info(text)
		}
		return p.judge(server, said)
	}
}

// judge notes the standing of a server, and returns an error unless it is trusted.
func (p *Publisher) judge(server *redis.Client, said info) error {
	if p.cfg.Volatile || said.loading() {
		return nil
	}
	risks, now := said.risks(), doubtful
	// Redis claims to have the file as soon as it begins to write the first one. INFO does not tell that from a later rewrite.
	rewrites := said.item("aof_rewrite_in_progress") == "1" || said.item("aof_rewrite_scheduled") == "1"
	switch {
	case said.logless():
		now = logless
	case rewrites && p.standingOf(server) == logless:
		now = logless
		risks = append(risks, "the first append-only file is not written yet: wait for it")
	case len(risks) == 0:
		now = trusted
	}
	p.standings.Store(server.Options().Addr, now)
	if now == trusted {
		return nil
	}
	err := fmt.Errorf("%s, or %w", strings.Join(risks, "; "), errVolatile)
	if p.cluster != nil {
		return fmt.Errorf("node %s: %w", server.Options().Addr, err)
	}
	return err
}

// info is an answer to INFO. It is empty if the server has refused the command.
type info string

// item returns the value of a field, or "".
func (i info) item(name string) string {
	_, rest, _ := strings.Cut(string(i), "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSpace(value)
}

// loading reports whether the server reads its files. Meanwhile it refuses writes, and shows appendonly as off.
func (i info) loading() bool { return i.item("loading") == "1" }

func (i info) logless() bool { return i.item("aof_enabled") == "0" && !i.loading() }

// risks returns the settings that lose accepted messages, each with its remedy.
func (i info) risks() (risks []string) {
	if i.logless() {
		// A restart with that line alone would begin with an empty file, and drop the server's data.
		risks = append(risks, "appendonly is off, so a restart can lose messages: run CONFIG SET appendonly yes and add that setting to redis.conf")
	}
	limited := cmp.Or(i.item("maxmemory"), "0") != "0"
	if policy := i.item("maxmemory_policy"); limited && strings.HasPrefix(policy, "allkeys-") {
		risks = append(risks, "maxmemory-policy is "+policy+", so a full server deletes whole streams: set it to noeviction")
	}
	return risks
}
