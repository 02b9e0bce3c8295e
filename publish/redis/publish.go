package redis

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

// Publish sends the messages and waits until they are answered or ctx ends. Unanswered messages
// fail, but may still arrive.
func (p *Publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	errs := make([]error, len(messages))
	entries := make([]*entry, 0, len(messages))
	places := make([]int, 0, len(messages))
	for i := range messages {
		e, err := p.encode(&messages[i])
		if err != nil {
			errs[i] = err
			continue
		}
		entries, places = append(entries, e), append(places, i)
	}
	if len(entries) == 0 {
		return errs
	}
	fail := func(err error) []error {
		for _, i := range places {
			errs[i] = err
		}
		return errs
	}
	closed := waves.Closed("redis publisher")
	select {
	case <-p.closed:
		return fail(closed)
	default:
	}
	// Use a goroutine, because the client honors a context's deadline but not its cancellation.
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		p.route(ctx, entries)
	}()
	select {
	case <-answered:
		for n, i := range places {
			errs[i] = p.explain(ctx, entries[n], messages[i].Topic)
		}
		return errs
	case <-ctx.Done():
		return fail(fmt.Errorf("redis publisher: %w: %w", errNoAnswer, context.Cause(ctx)))
	case <-p.closed:
		return fail(closed)
	}
}

// route sends each entry to its stream's master. It avoids the cluster client's own pipeline, which
// retries commands and would send WAIT to an arbitrary node.
func (p *Publisher) route(ctx context.Context, entries []*entry) {
	if p.cluster == nil {
		p.add(ctx, p.client, entries)
		return
	}
	byMaster := make(map[*redis.Client][]*entry)
	for _, e := range entries {
		master, err := p.cluster.MasterForKey(ctx, e.stream)
		if err != nil {
			for _, e := range entries {
				e.err = fmt.Errorf("%w: %w", errNoAnswer, err)
			}
			return
		}
		byMaster[master] = append(byMaster[master], e)
	}
	var calls sync.WaitGroup
	for master, share := range byMaster {
		calls.Go(func() { p.add(ctx, master, share) })
	}
	calls.Wait()
	if slices.ContainsFunc(entries, func(e *entry) bool { return e.err != nil }) {
		p.cluster.ReloadState(ctx) // a slot or a master may have moved
	}
}

// add appends entries on one server. It detects support for IDMP by trying the option, because
// version numbers differ between Redis-compatible servers.
func (p *Publisher) add(ctx context.Context, server *redis.Client, entries []*entry) {
	if err := p.vet(ctx, server); err != nil {
		for _, e := range entries {
			e.err = err
		}
		return
	}
	idmp := p.idmp.Load()
	p.pipeline(ctx, server, entries, idmp)
	if !idmp {
		return
	}
	refused := slices.DeleteFunc(slices.Clone(entries), func(e *entry) bool { return code(e.err) != "ERR" })
	if len(refused) == 0 {
		return
	}
	p.pipeline(ctx, server, refused, false)
	if slices.ContainsFunc(refused, func(e *entry) bool { return e.err == nil }) {
		p.idmp.Store(false)
	}
}

// pipeline appends entries on one connection. On the same connection, it then trims their streams, checks the
// server's settings, and sends WAIT if Config.Replicas is set.
func (p *Publisher) pipeline(ctx context.Context, server *redis.Client, entries []*entry, idmp bool) {
	pipe := server.Pipeline()
	cmds := make([]*redis.Cmd, len(entries))
	for i, e := range entries {
		cmds[i] = pipe.Do(ctx, p.xadd(e, idmp)...)
	}
	trimmed := p.trimmer.follow(ctx, pipe, entries)
	verdict := p.askSettings(ctx, server, pipe)
	var wait *redis.Cmd
	if p.cfg.Replicas > 0 {
		wait = pipe.Do(ctx, "wait", p.cfg.Replicas, p.cfg.ReplicaTimeout.Milliseconds())
	}
	_, failed := pipe.Exec(ctx)
	var replicas error
	if wait != nil {
		n, err := wait.Int()
		replicas = err
		if err == nil && n < p.cfg.Replicas {
			replicas = fmt.Errorf("%d of %d replicas have acknowledged it in time", n, p.cfg.Replicas)
		}
	}
	volatile := verdict(failed)
	for i, e := range entries {
		_, err := result(cmds[i], failed)
		e.err = cmp.Or(err, volatile, replicas)
	}
	trimmed()
}

// result returns the answer to a command of a pipeline, given that pipeline's error.
func result(cmd *redis.Cmd, failed error) (any, error) {
	answer, err := cmd.Result()
	if answer == nil && err == nil { // there was no connection
		err = fmt.Errorf("%w: %w", errNoAnswer, failed)
	}
	return answer, err
}
