package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// Probe names the server and warns of settings that can lose accepted messages. In a
// cluster it inspects every master.
func (p *Publisher) Probe(ctx context.Context) (relay.Broker, error) {
	var mu sync.Mutex
	var found relay.Broker
	inspect := func(ctx context.Context, server *redis.Client) error {
		info := server.InfoMap(ctx)
		// An ACL or a hosted service may hide INFO.
		if err := info.Err(); err != nil && code(err) != "NOPERM" && !redis.HasErrorPrefix(err, "unknown command") {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		found.Summary = product(info) + " at " + cmp.Or(p.where, server.Options().Addr)
		found.Warnings = append(found.Warnings, p.risks(info)...)
		return nil
	}
	var err error
	if p.cluster != nil {
		err = p.cluster.ForEachMaster(ctx, inspect)
	} else {
		err = inspect(ctx, p.client)
		if errors.As(err, new(*net.OpError)) {
			err = passthrough.Unreachable(p, err)
		}
	}
	if err != nil {
		return relay.Broker{}, fmt.Errorf("redis publisher: %w", err)
	}
	slices.Sort(found.Warnings)
	found.Warnings = slices.Compact(found.Warnings)
	return found, nil
}

func product(info *redis.InfoCmd) string {
	if version := info.Item("Server", "valkey_version"); version != "" {
		return "Valkey " + version
	}
	return "Redis " + cmp.Or(info.Item("Server", "redis_version"), "(INFO not allowed)")
}

func (p *Publisher) risks(info *redis.InfoCmd) (warnings []string) {
	if info.Item("Persistence", "aof_enabled") == "0" {
		warnings = append(warnings, "appendonly is off, so a crash loses all messages since the last snapshot: set appendonly yes")
	}
	if policy := info.Item("Memory", "maxmemory_policy"); strings.HasPrefix(policy, "allkeys-") && info.Item("Memory", "maxmemory") != "0" {
		warnings = append(warnings, "maxmemory-policy is "+policy+", so a full server deletes whole streams: set it to noeviction")
	}
	if p.cluster == nil && info.Item("Cluster", "cluster_enabled") == "1" {
		warnings = append(warnings, clusterRemedy)
	}
	return warnings
}
