package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay"
)

// Probe names the server. It fails if messages must wait for the server's settings or, with
// Config.Volatile, warns of those. In a cluster it inspects every master.
func (p *Publisher) Probe(ctx context.Context) (relay.Broker, error) {
	var mu sync.Mutex
	var found relay.Broker
	inspect := func(ctx context.Context, server *redis.Client) error {
		text, err := server.Info(ctx).Result()
		// An ACL or a hosted service may hide INFO.
		if err != nil && code(err) != "NOPERM" && !redis.HasErrorPrefix(err, "unknown command") {
			return err
		}
		said := info(text)
		if err := p.judge(server, said); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		found.Summary = product(said) + " at " + cmp.Or(p.where, server.Options().Addr)
		found.Warnings = append(found.Warnings, said.risks()...)
		if p.cluster == nil && said.item("cluster_enabled") == "1" {
			found.Warnings = append(found.Warnings, clusterRemedy)
		}
		return nil
	}
	var err error
	if p.cluster != nil {
		err = p.cluster.ForEachMaster(ctx, inspect)
	} else {
		err = inspect(ctx, p.client)
		if errors.As(err, new(*net.OpError)) || errors.Is(err, errVolatile) {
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

func product(said info) string {
	if version := said.item("valkey_version"); version != "" {
		return "Valkey " + version
	}
	return "Redis " + cmp.Or(said.item("redis_version"), "(INFO not allowed)")
}
